#!/bin/sh
# Fails unless the programs, the chart and every SDK have the version $1.
set -u
cd "$(dirname "$0")/../.." || exit 1
status=0
expect() { grep -qF -- "$2" "$1" || { echo "$1 does not contain $2" >&2; status=1; }; }
expect core/version.go "const Release = \"$1\""
expect deploy/helm/Chart.yaml "appVersion: $1"
expect clients/python/pyproject.toml "version = \"$1\""
expect clients/rust/Cargo.toml "version = \"$1\""
expect clients/node/package.json "\"version\": \"$1\""
expect clients/java/pom.xml "<version>$1</version>"
expect clients/spring/pom.xml "<version>$1</version>"
expect clients/dotnet/Directory.Build.props "<Version>$1</Version>"
exit $status
