---
# Deploys every push to main with GitHub Actions. Copy it to .github/workflows/ of your APPLICATION's repository.
# docs/deploy.md#deploy-from-ci lists its variables and secrets. The key is a deployer's, which needs no vault password.
name: Deploy

"on":
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

concurrency: production  # a later push waits, and does not interrupt a deploy

jobs:
  deploy:
    runs-on: ubuntu-24.04
    environment: production
    timeout-minutes: 120  # including the wait for the lock
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          path: application
          persist-credentials: false
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          repository: ${{ vars.CLUSTER_REPOSITORY }}
          ssh-key: ${{ secrets.SSH_KEY }}
          path: cluster
          fetch-depth: 0  # a deploy checks that this history has the changes that the hosts have
          persist-credentials: false
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version: "3.15"
      - name: Install Bulkhead
        env:
          BULKHEAD_PACKAGE: ${{ vars.BULKHEAD_PACKAGE }}
        run: |
          python3 -m venv "$RUNNER_TEMP/bulkhead"
          "$RUNNER_TEMP/bulkhead/bin/pip" install --quiet --no-compile "${BULKHEAD_PACKAGE:?}"
      - name: Deploy
        env:
          APPLICATION: NAME  # this repository's application
          SSH_KEY: ${{ secrets.SSH_KEY }}
        run: |
          cd cluster
          mkdir -p ~/.ssh && cat known_hosts >>~/.ssh/known_hosts
          eval "$(ssh-agent -s)"
          trap 'ssh-agent -k >/dev/null' EXIT
          printf '%s\n' "${SSH_KEY:?}" | tr -d '\r' | ssh-add -q -
          unset SSH_KEY
          export BULKHEAD_ROLE=deployer
          "$RUNNER_TEMP/bulkhead/bin/bulkhead" --env production deploy --app "$APPLICATION" --yes --wait 3600 \
            --source ../application
