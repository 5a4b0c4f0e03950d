#!/bin/sh
# Installs pulsemq and pulsectl from a release, after comparing the archive with its checksum.
#
#   VERSION  a tag such as v0.2.0; by default the newest
#   PREFIX   the programs go into PREFIX/bin; /usr/local for root, else ~/.local
#   FROM     the URL of a folder with a release's files, such as a mirror
set -eu

fail() {
	echo "install.sh: $*" >&2
	exit 1
}

# All is in a function, so that a download of this script that is cut short does nothing.
main() {
	case $(uname -s)/$(uname -m) in
	Linux/x86_64) platform=linux_amd64 ;;
	Linux/aarch64) platform=linux_arm64 ;;
	Darwin/x86_64) platform=darwin_amd64 ;;
	Darwin/arm64) platform=darwin_arm64 ;;
	*) fail "there is no release for $(uname -sm)" ;;
	esac
	release=${VERSION:+download/$VERSION}
	from=${FROM:-https://github.com/pulsemq/pulsemq/releases/${release:-latest/download}}
	if [ "$(id -u)" = 0 ]; then bin=${PREFIX:-/usr/local}/bin; else bin=${PREFIX:-$HOME/.local}/bin; fi

	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	archive=pulsemq_$platform.tar.gz
	for file in "$archive" SHA256SUMS; do
		curl -fsSL -o "$work/$file" "$from/$file" || fail "cannot download $from/$file"
	done
	sum=$(cd "$work" && { sha256sum "$archive" 2>/dev/null || shasum -a 256 "$archive"; })
	grep -qxF "$sum" "$work/SHA256SUMS" || fail "$archive does not match its checksum"

	tar -xzf "$work/$archive" -C "$work" pulsemq pulsectl
	mkdir -p "$bin"
	install -m 755 "$work/pulsemq" "$work/pulsectl" "$bin"
	echo "installed in $bin: $("$bin/pulsemq" version)"
}

main
