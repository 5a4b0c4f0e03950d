#!/bin/sh
# Prepares the image's build context: context.sh DIRECTORY [PULSEMQ PULSECTL]. Without the two
# binaries, it builds them for GOARCH.
set -eu
mkdir -p "$1/empty"
context=$(cd "$1" && pwd)
shift
[ $# = 0 ] || cp "$@" "$context/"
cd "$(dirname "$0")/../.."

[ $# != 0 ] || CGO_ENABLED=0 GOOS=linux go build -trimpath -ldflags '-s -w' -o "$context/" \
	./cmd/pulsemq ./cmd/pulsectl
# The context replaces the Dockerfile's build stage.
sed -e '/^FROM scratch/,$!d' -e 's|--from=build ||' -e 's|/context/||g' deploy/image/Dockerfile >"$context/Dockerfile"
cp LICENSE "$context/"
deploy/packages/notices.sh "$context/THIRD-PARTY-NOTICES"
for bundle in "${CA_BUNDLE:-}" /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt \
	/etc/ssl/cert.pem; do
	[ -f "$bundle" ] && break
done
[ -f "$bundle" ] || { echo "no CA certificates were found: set CA_BUNDLE to a PEM file" >&2 && exit 1; }
cp "$bundle" "$context/ca-certificates.crt"

# The image keeps these modes. COPY --chmod would need BuildKit.
cd "$context"
chmod 0755 pulsemq pulsectl empty
chmod 0644 ca-certificates.crt LICENSE THIRD-PARTY-NOTICES
