---
# Gives each pull request a preview with GitHub Actions. Copy it to .github/workflows/ of your APPLICATION's repository.
# docs/previews.md#for-each-pull-request lists its variables and secrets. The key is a previewer's, and cannot deploy.
name: Preview

"on":
  pull_request:
    types: [opened, reopened, synchronize, closed]

permissions:
  contents: read

concurrency: preview-${{ github.event.number }}  # the removal waits for a running update

jobs:
  preview:
    # Forks and Dependabot get no secrets, and their code must not run on your hosts.
    if: github.event.pull_request.head.repo.full_name == github.repository && github.actor != 'dependabot[bot]'
    runs-on: ubuntu-24.04
    environment:
      name: previews
      url: ${{ steps.bulkhead.outputs.url }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        if: github.event.action != 'closed'
        with:
          ref: ${{ github.event.pull_request.head.sha }}
          path: application
          persist-credentials: false
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          repository: ${{ vars.CLUSTER_REPOSITORY }}
          ssh-key: ${{ secrets.PREVIEW_SSH_KEY }}
          path: cluster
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
      - name: Create, update or delete the preview
        id: bulkhead
        shell: bash  # with pipefail
        env:
          SSH_KEY: ${{ secrets.PREVIEW_SSH_KEY }}
          BRANCH: ${{ github.event.pull_request.head.ref }}
          ACTION: ${{ github.event.action }}
        run: |
          cd cluster
          mkdir -p ~/.ssh && cat known_hosts >>~/.ssh/known_hosts
          eval "$(ssh-agent -s)"
          trap 'ssh-agent -k >/dev/null' EXIT
          printf '%s\n' "${SSH_KEY:?}" | tr -d '\r' | ssh-add -q -
          unset SSH_KEY
          export BULKHEAD_ROLE=previewer PATH="$RUNNER_TEMP/bulkhead/bin:$PATH"
          if [ "$ACTION" = closed ]; then
            bulkhead --env production preview.down "$BRANCH"
          else
            bulkhead --env production preview.up "$BRANCH" --source ../application | tee "$RUNNER_TEMP/output"
            echo "url=$(tail -n 1 "$RUNNER_TEMP/output")" >>"$GITHUB_OUTPUT"
          fi
