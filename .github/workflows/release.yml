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

  versions:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: Check that the programs and SDKs have the tag's version
        run: deploy/packages/check-version.sh "${GITHUB_REF_NAME#v}"

  binaries:
    needs: [ci, versions]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v5
        with: {go-version-file: go.mod}
      - uses: goreleaser/goreleaser-action@v6
        with: {version: v2.11.2, install-only: true}
      - uses: anchore/sbom-action/download-syft@v0
      - run: make release
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          cd bin/release
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." \
            ./*.tar.gz ./*.zip ./*.deb ./*.rpm ./*.sbom.json SHA256SUMS

  image:
    needs: [ci, versions]
    runs-on: ubuntu-24.04
    environment: release
    env:
      IMAGE: ${{ vars.IMAGE_REPOSITORY }}
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v5
        with: {go-version-file: go.mod}
      - env:
          REGISTRY_USER: ${{ vars.IMAGE_USER }}
          REGISTRY_TOKEN: ${{ secrets.IMAGE_TOKEN }}
        run: docker login "${IMAGE%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_TOKEN"
      - run: |
          tag=$IMAGE:${GITHUB_REF_NAME#v}
          for arch in amd64 arm64; do
            GOARCH=$arch make image
            docker tag pulsemq "$tag-$arch"
            docker push "$tag-$arch"
          done
          docker manifest create "$tag" "$tag-amd64" "$tag-arm64"
          docker manifest push "$tag"

  python:
    needs: [ci, versions]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v4
      - run: pipx run build --outdir dist clients/python
      - uses: pypa/gh-action-pypi-publish@release/v1

  node:
    needs: [ci, versions]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: {node-version: 24} # its npm supports trusted publishing
      - working-directory: clients/node
        run: |
          npm pkg set "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          npm ci
          npm publish --access public

  rust:
    needs: [ci, versions]
    runs-on: ubuntu-24.04
    environment: release
    steps:
      - uses: actions/checkout@v4
      - working-directory: clients/rust
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_TOKEN }}
        run: cargo publish --workspace --locked

  java:
    needs: [ci, versions]
    runs-on: ubuntu-24.04
    environment: release
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: 17
          server-id: releases
          server-username: MAVEN_USER
          server-password: MAVEN_TOKEN
      - env:
          MAVEN_USER: ${{ vars.MAVEN_USER }}
          MAVEN_TOKEN: ${{ secrets.MAVEN_TOKEN }}
          REPOSITORY: releases::${{ vars.MAVEN_REPOSITORY }}
        run: |
          mvn -B -f clients/java -P release -pl '!conformance' deploy -DskipTests "-DaltDeploymentRepository=$REPOSITORY"
          mvn -B -f clients/spring -P release -pl '!boot3-test' deploy -DskipTests "-DaltDeploymentRepository=$REPOSITORY"

  dotnet:
    needs: [ci, versions]
    runs-on: ubuntu-24.04
    environment: release
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-dotnet@v4
        with: {dotnet-version: 10.0.x}
      - env:
          NUGET_SOURCE: ${{ vars.NUGET_SOURCE }}
          NUGET_TOKEN: ${{ secrets.NUGET_TOKEN }}
        run: |
          dotnet pack clients/dotnet/src/PulseMQ --configuration Release --output dist
          dotnet pack clients/dotnet/src/PulseMQ.Testing --configuration Release --output dist
          dotnet nuget push dist/*.nupkg --source "$NUGET_SOURCE" --api-key "$NUGET_TOKEN"
