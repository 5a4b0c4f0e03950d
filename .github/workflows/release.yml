# Publishes a release when a tag vX.Y.Z is pushed. deploy/README.md lists the one-time setup.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    environment: release
    env:
      IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
    steps:
      - name: Check the setup before anything is published
        env:
          SETUP: |
            the repository name pulsemq/pulsemq: ${{ github.repository == 'pulsemq/pulsemq' }}
            IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY != '' }}
            CHART_REPOSITORY: ${{ vars.CHART_REPOSITORY != '' }}
            IMAGE_USER: ${{ vars.IMAGE_USER != '' }}
            MAVEN_PORTAL: ${{ vars.MAVEN_PORTAL != '' }}
            MAVEN_USER: ${{ vars.MAVEN_USER != '' }}
            NUGET_SOURCE: ${{ vars.NUGET_SOURCE != '' }}
            NUGET_USER: ${{ vars.NUGET_USER != '' }}
            IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN != '' }}
            MAVEN_TOKEN: ${{ secrets.MAVEN_TOKEN != '' }}
            MAVEN_SIGNING_KEY: ${{ secrets.MAVEN_SIGNING_KEY != '' }}
            CARGO_TOKEN: ${{ secrets.CARGO_TOKEN != '' }}
        run: |
          if grep ': false$' <<<"$SETUP"; then
            echo "These are missing. See deploy/README.md." && exit 1
          fi
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v7
        with: {go-version: 1.27.x, check-latest: true}
      - run: make vulncheck MODULES=.
      - uses: ./.github/actions/toolchains
      - uses: actions/setup-node@v7
        with: {node-version: 26, check-latest: true} # release-check runs npm stage
      - uses: mamba-org/setup-micromamba@v3
      - run: sudo apt-get -qq update && sudo apt-get -qq install --no-install-recommends mmdebstrap debian-archive-keyring doxygen
      - run: sudo --preserve-env env "PATH=$PATH" make release release-check
      - uses: actions/upload-artifact@v7
        with: {name: release, path: bin/release}

  # Each registry has a job of its own, so that one upload can be retried.
  publish:
    needs: [ci, build]
    runs-on: ubuntu-24.04
    # Each new PyPI project needs a distinct pending publisher.
    environment: ${{ matrix.part == 'python-broker' && 'release-broker' || 'release' }}
    permissions:
      contents: write
      id-token: write
    strategy:
      fail-fast: false
      matrix:
        part: [binaries, image, chart, python, python-broker, node, java, rust, dotnet]
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # the other tags show whether this release is the latest
      - uses: actions/download-artifact@v8
        with: {name: release, path: bin/release}

      - if: matrix.part == 'binaries'
        env:
          GH_TOKEN: ${{ github.token }}
        run: deploy/publish binaries

      - if: matrix.part == 'image' || matrix.part == 'chart'
        env:
          IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
          CHART_REPOSITORY: ${{ vars.CHART_REPOSITORY }}
          IMAGE_USER: ${{ vars.IMAGE_USER }}
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN }}
        run: deploy/publish ${{ matrix.part }}

      - if: matrix.part == 'python' || matrix.part == 'python-broker'
        uses: pypa/gh-action-pypi-publish@release/v1
        with: {packages-dir: "bin/release/${{ matrix.part }}", skip-existing: true}

      - if: matrix.part == 'node'
        uses: actions/setup-node@v7
        with: {node-version: 26, check-latest: true} # its npm supports staged and trusted publishing
      - if: matrix.part == 'node'
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: deploy/publish node

      - if: matrix.part == 'java'
        env:
          MAVEN_PORTAL: ${{ vars.MAVEN_PORTAL }}
          MAVEN_USER: ${{ vars.MAVEN_USER }}
          MAVEN_TOKEN: ${{ secrets.MAVEN_TOKEN }}
          MAVEN_SIGNING_KEY: ${{ secrets.MAVEN_SIGNING_KEY }}
          MAVEN_SIGNING_PASSPHRASE: ${{ secrets.MAVEN_SIGNING_PASSPHRASE }}
        run: deploy/publish java

      - if: matrix.part == 'rust'
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_TOKEN }}
        run: deploy/publish rust

      # A stored API key would expire between releases, so trusted publishing issues one for this job.
      - if: matrix.part == 'dotnet'
        id: nuget
        uses: NuGet/login@v1
        with: {user: "${{ vars.NUGET_USER }}"}
      - if: matrix.part == 'dotnet'
        env:
          NUGET_SOURCE: ${{ vars.NUGET_SOURCE }}
          NUGET_TOKEN: ${{ steps.nuget.outputs.NUGET_API_KEY }}
        run: deploy/publish dotnet

  # The site doesn't wait for the uploads, so one registry's failure can't hold it back.
  site:
    needs: [ci, build]
    runs-on: ubuntu-24.04
    environment: github-pages
    permissions:
      contents: read
      pages: write
      id-token: write
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v7
        with: {go-version: 1.27.x, check-latest: true}
      - uses: mamba-org/setup-micromamba@v3
      - id: site
        run: |
          make site
          echo "latest=$(git tag --list 'v*' --sort=v:refname | grep -v - | tail -1)" >>"$GITHUB_OUTPUT"
      - uses: actions/upload-pages-artifact@v5
        with: {path: bin/site, name: "site-${{ github.run_attempt }}"}
      - if: steps.site.outputs.latest == github.ref_name # a patch of an older release leaves the site alone
        uses: actions/deploy-pages@v5
        with: {artifact_name: "site-${{ github.run_attempt }}"}
