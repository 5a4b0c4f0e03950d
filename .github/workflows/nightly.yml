name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  target:
    name: ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        target: [soak, memory-limit, vulncheck, cross, kafka-differences, kafka-suites, sdk-installs, tutorial-check, upgrade-cluster]
        include:
          - {target: memory-limit THREADS=4x2}
          - {target: memory-limit MEMORY_SETTINGS=storage.disk=posix}
          - {target: sim-reference}
          - {target: outages}
          - {target: disk-faults}
          - {target: sdks EVERYDAY=all WHOLE=1}
          - {target: sdks FAULT_TABLE=all WHOLE=1}
          - {target: sdks APPLICATIONS=all WHOLE=1}
          - {target: kafka, conda: true}
          - {target: deploy-check, conda: true}
          - {target: docker-check}
          - {target: docker-faults FAULTS=100}
          - {target: testcontainers}
          - {target: systemd-check, conda: true, packages: mmdebstrap debian-archive-keyring}
          - {target: kubernetes-check, conda: true, packages: mmdebstrap debian-archive-keyring}
          - {target: machine-crash, packages: mmdebstrap debian-archive-keyring qemu-system-x86 cpio}
          - {target: machine-crash GUEST=large, packages: mmdebstrap debian-archive-keyring qemu-system-x86 cpio xfsprogs}
          - {target: endurance}
          - {target: test-arm, packages: qemu-user}
          - {target: release release-check, conda: true, packages: mmdebstrap debian-archive-keyring doxygen}
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v7
        with: {go-version: 1.27.x, check-latest: true, cache-dependency-path: "**/go.sum"}
      - uses: ./.github/actions/toolchains
      - if: matrix.target == 'release release-check'
        uses: actions/setup-node@v7
        with: {node-version: 26, check-latest: true} # release-check runs npm stage
      - if: matrix.conda
        uses: mamba-org/setup-micromamba@v3
      - run: sudo --preserve-env env "PATH=$PATH" .ci/run packages
      - if: matrix.packages
        run: sudo apt-get -qq install --no-install-recommends ${{ matrix.packages }}
      - if: matrix.target == 'kafka'
        run: sudo apt-get -qq install postgresql
      - if: matrix.target == 'kafka-suites'
        run: sudo apt-get -qq install rapidjson-dev
      - if: matrix.target == 'sdk-installs'
        run: sudo apt-get -qq install --no-install-recommends doxygen
      - if: matrix.target == 'docker-check'
        run: docker pull "$(sed -n 's/^ARG GO_IMAGE=//p' deploy/image/Dockerfile)"
      - run: sudo --preserve-env env "PATH=$PATH" make ${{ matrix.target }}

  # This job has not run yet.
  macos:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with: {go-version: 1.27.x, check-latest: true}
      - run: make demo demo-cluster
      - run: go test -run 'PauseStopsReading|SocketInADeepDirectory|GoClientConforms' ./netio ./tools/system/security ./clients/conformance
