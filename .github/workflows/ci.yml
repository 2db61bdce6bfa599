---
# Calls the same make targets as a contributor does. CONTRIBUTING.md describes them.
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
    container: &debian
      image: debian:13
      # podman's storage cannot be on the container's overlay file system. Lab hosts need cgroups and loop devices.
      options: >-
        --privileged --init --cgroupns=host --volume /var/lib/containers --volume /sys/fs/cgroup:/sys/fs/cgroup
        --volume /dev:/dev --volume /usr/local/lib/android:/unused
    steps:
      - &install
        name: Install git and make
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates git make procps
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
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
      - run: |
          pip install .
          bulkhead new "$RUNNER_TEMP/cluster" && cd "$RUNNER_TEMP/cluster"
          bulkhead --env production secrets
          bulkhead secrets.rekey
          bulkhead --env production check

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: *debian
    steps:
      - &free_disk
        name: Free disk space for the lab's images
        run: rm -rf /unused/*
      - *install
      - *checkout
      - run: make test
      - if: always()
        uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with: {name: test, path: .molecule/logs, include-hidden-files: true}

  list:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - *checkout
      - id: list
        run: echo "names=$(scripts/prove --list | jq --raw-input . | jq --compact-output --slurp .)" >>"$GITHUB_OUTPUT"

  prove:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: *debian
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.names) }}
    steps:
      - *free_disk
      - *install
      - *checkout
      - name: Ignore the committed results
        run: rm -f bench/results/prove.csv
      - run: make prove
        env:
          STEPS: ${{ matrix.step }}
      - if: always()
        uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: prove-${{ matrix.step }}
          path: |
            .molecule/logs
            bench/results/prove.csv
          include-hidden-files: true
