# Publishes a release when a tag vX.Y.Z is pushed. CONTRIBUTING.md lists the variables and secrets.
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
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v5
        with: {go-version-file: go.mod}
      - uses: ./.github/actions/toolchains
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get -qq update && sudo apt-get -qq install --no-install-recommends mmdebstrap debian-archive-keyring doxygen
      - run: sudo --preserve-env env "PATH=$PATH" make release release-check
      - uses: actions/upload-artifact@v4
        with: {name: release, path: bin/release}

  # Each registry has a job of its own, so that one upload can be retried.
  publish:
    needs: [ci, build]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
      id-token: write
    strategy:
      fail-fast: false
      matrix:
        part: [binaries, image, python, node, java, rust, dotnet]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: {name: release, path: bin/release}

      - if: matrix.part == 'binaries'
        working-directory: bin/release/binaries
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." \
            ./*.tar.gz ./*.zip ./*.deb ./*.rpm ./*.sbom.json SHA256SUMS ../chart/*.tgz

      - if: matrix.part == 'image'
        env:
          IMAGE: ${{ vars.IMAGE_REPOSITORY }}
          REGISTRY_USER: ${{ vars.IMAGE_USER }}
          REGISTRY_TOKEN: ${{ secrets.IMAGE_TOKEN }}
        run: |
          skopeo login "${IMAGE%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_TOKEN"
          skopeo copy --all oci-archive:bin/release/image/pulsemq.tar "docker://$IMAGE:${GITHUB_REF_NAME#v}"

      - if: matrix.part == 'python'
        uses: pypa/gh-action-pypi-publish@release/v1
        with: {packages-dir: bin/release/python}

      - if: matrix.part == 'node'
        uses: actions/setup-node@v4
        with: {node-version: 24} # its npm supports trusted publishing
      - if: matrix.part == 'node'
        run: npm publish --access public ./bin/release/node/*.tgz

      # Maven and Cargo can upload only what they package themselves.
      - if: matrix.part == 'java'
        uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: 17
          server-id: releases
          server-username: MAVEN_USER
          server-password: MAVEN_TOKEN
      - if: matrix.part == 'java'
        env:
          MAVEN_USER: ${{ vars.MAVEN_USER }}
          MAVEN_TOKEN: ${{ secrets.MAVEN_TOKEN }}
          MAVEN_REPOSITORY: ${{ vars.MAVEN_REPOSITORY }}
        run: make release ONLY=java

      - if: matrix.part == 'rust'
        working-directory: clients/rust
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_TOKEN }}
        run: cargo publish --workspace --locked

      - if: matrix.part == 'dotnet'
        env:
          NUGET_SOURCE: ${{ vars.NUGET_SOURCE }}
          NUGET_TOKEN: ${{ secrets.NUGET_TOKEN }}
        run: dotnet nuget push 'bin/release/dotnet/*.nupkg' --source "$NUGET_SOURCE" --api-key "$NUGET_TOKEN"
