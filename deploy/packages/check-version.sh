#!/bin/sh
# Fails unless core.Release is $1. A test in tools/repocheck checks that the chart and the SDKs match it.
set -eu
cd "$(dirname "$0")/../.."
grep -qF "const Release = \"$1\"" core/version.go || { echo "core/version.go does not have the version $1" >&2; exit 1; }
