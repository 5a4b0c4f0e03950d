name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  step:
    name: ${{ matrix.step }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        step:
          - test
          - test-rest
          - test-long
          - cost
          - test-race
          - test-process
          - test-system
          - remote
          - lint
          - site
          - kafka-check
          - sdks
          - console-check
          - deploy-check
          - upgrade-check
          - recovery
          - switches
          - install-check
          - cross-build
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # the upgrade and recovery tests build earlier releases
      - uses: actions/setup-go@v7
        with: {go-version: 1.27.x, check-latest: true, cache-dependency-path: "**/go.sum"}
      - uses: ./.github/actions/toolchains
      - uses: mamba-org/setup-micromamba@v3
      # .ci/run installs system packages and calls the make target. System tests need root.
      - run: sudo --preserve-env env "PATH=$PATH" .ci/run ${{ matrix.step }}
