#!/bin/sh
# Writes man pages and shell completions into bin/share, from what the programs say of themselves.
set -eu
cd "$(dirname "$0")/../.."
mkdir -p bin/share
CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o bin/host/ ./cmd/pulsemq ./cmd/pulsectl
PATH=$PWD/bin/host:$PATH

# section COMMAND... is the help of a command, and of all below it.
section() {
	printf '.SH "%s"\n.nf\n' "$*"
	"$@" --help | sed -e '/^Global Flags:/,$d' -e 's/\\/\\e/g' -e 's/-/\\-/g' -e "s/'/\\\\(aq/g" \
		-e 's/^\./\\\&./'
	echo .fi
	"$@" --help | sed -n '/^Usage:/,/^Flags:/s/^  \([a-z-][a-z-]*\)  *[A-Z].*/\1/p' | grep -vx 'help\|completion' |
		while read -r below; do section "$@" "$below"; done
}

page() {
	printf '.TH %s 1 "" PulseMQ\n.SH NAME\n%s \\- %s\n' "$1" "$1" "$2"
	section "$1"
}

page pulsemq 'a durable message broker' | gzip -n >bin/share/pulsemq.1.gz
page pulsectl 'command line of the PulseMQ message broker' | gzip -n >bin/share/pulsectl.1.gz
for shell in bash zsh fish; do
	pulsectl completion $shell >bin/share/pulsectl.$shell
done
