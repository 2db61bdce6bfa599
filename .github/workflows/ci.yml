---
# Calls the same make targets as a contributor does. CONTRIBUTING.md describes them, and the self-hosted runner.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 1 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: debian:13
      # The checks build an image and run podman, whose storage cannot be on the container's overlay file system.
      options: --privileged --volume /var/lib/containers
    steps:
      - name: Install git and make
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates git make
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - &checkout
        uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          fetch-depth: 0 # the upgrade test checks out released commits
          persist-credentials: false
      - run: make check
      - run: make coverage

  # Installs Bulkhead as an operator does, and runs the commands that need no hosts.
  controller:
    strategy:
      fail-fast: false
      matrix: {system: [macos-14, macos-15, ubuntu-24.04]}
    runs-on: ${{ matrix.system }}
    timeout-minutes: 20
    steps:
      - *checkout
      - run: |
          pipx install .
          bulkhead new "$RUNNER_TEMP/cluster" && cd "$RUNNER_TEMP/cluster"
          bulkhead --env production secrets
          bulkhead secrets.rekey
          bulkhead --env production check

  # These run as root on a self-hosted runner, so they skip pull requests.
  test:
    if: vars.LAB_RUNNER != '' && github.event_name == 'push'
    runs-on: ${{ vars.LAB_RUNNER }}
    timeout-minutes: 120
    steps:
      - *checkout
      - run: make test

  prove:
    if: vars.LAB_RUNNER != '' && (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch')
    runs-on: ${{ vars.LAB_RUNNER }}
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix: {part: [1, 2, 3]}
    steps:
      - *checkout
      - run: make prove PART=${{ matrix.part }}
