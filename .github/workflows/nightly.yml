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
        target: [soak, memory-limit, vulncheck, cross, kafka, kafka-suites, sdk-installs, tutorial-check, upgrade-cluster]
        include:
          - {target: compatibility}
          - {target: sdks EARLIER=1 WHOLE=1}
          - {target: deploy-check, conda: true}
          - {target: systemd-check, conda: true, packages: mmdebstrap debian-archive-keyring}
          - {target: kubernetes-check, conda: true, packages: mmdebstrap debian-archive-keyring}
          - {target: machine-crash, packages: mmdebstrap debian-archive-keyring qemu-system-x86 cpio}
          - {target: test-arm, packages: qemu-user}
          - {target: release release-check, conda: true, packages: mmdebstrap debian-archive-keyring doxygen}
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v5
        with: {go-version: 1.26.x, check-latest: true, cache-dependency-path: "**/go.sum"}
      - uses: ./.github/actions/toolchains
      - if: matrix.conda
        uses: mamba-org/setup-micromamba@v2
      - run: sudo --preserve-env env "PATH=$PATH" .ci/run packages
      - if: matrix.packages
        run: sudo apt-get -qq install --no-install-recommends ${{ matrix.packages }}
      - if: matrix.target == 'kafka'
        run: sudo apt-get -qq install postgresql
      - if: matrix.target == 'kafka-suites'
        run: sudo apt-get -qq install rapidjson-dev
      - if: matrix.target == 'sdk-installs'
        run: sudo apt-get -qq install --no-install-recommends doxygen
      - run: sudo --preserve-env env "PATH=$PATH" make ${{ matrix.target }}
