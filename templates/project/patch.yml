---
# Patches the hosts and renews their certificates every week, with GitHub Actions. Copy it to .github/workflows/ of
# this PROJECT's repository, not the application's: its secrets give root on every host. docs/deploy.md lists them.
name: Patch

"on":
  schedule:
    - cron: "17 9 * * 2"  # Tuesdays, in UTC. Choose a time when somebody is awake
  workflow_dispatch:

permissions:
  contents: read

concurrency: production-admin

jobs:
  patch:
    runs-on: ubuntu-24.04
    environment: production-admin
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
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
      - name: Patch
        env:
          SSH_KEY: ${{ secrets.SSH_KEY }}
          VAULT_PASSWORD: ${{ secrets.VAULT_PASSWORD }}
        run: |
          mkdir -p ~/.ssh && cat known_hosts >>~/.ssh/known_hosts
          eval "$(ssh-agent -s)"
          trap 'ssh-agent -k >/dev/null; rm -f .vault-password' EXIT
          printf '%s\n' "${SSH_KEY:?}" | tr -d '\r' | ssh-add -q -
          (umask 077 && printf '%s\n' "${VAULT_PASSWORD:?}" >.vault-password)
          unset SSH_KEY VAULT_PASSWORD
          "$RUNNER_TEMP/bulkhead/bin/bulkhead" --env production patch --yes
