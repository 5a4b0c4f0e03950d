#!/bin/sh
# Writes the licenses and notices of everything that is compiled into pulsemq and pulsectl: notices.sh FILE.
set -eu
mkdir -p "$(dirname "$1")"
exec >"$1"
cd "$(dirname "$0")/../.."

# notice TITLE FILE
notice() {
	printf '\n======== %s\n\n' "$1"
	cat "$2"
}

# dependencies OS PROGRAM... prints the module, its directory and the package's directory for each package.
dependencies() {
	os=$1 && shift
	CGO_ENABLED=0 GOOS=$os go list -deps -f \
		'{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}}|{{.Dir}}|{{$.Dir}}{{end}}{{end}}' "$@"
}

# license_files reads those lines. A package can have licenses in any directory up to its module's root.
license_files() {
	while IFS='|' read -r module root dir; do
		found=$(while [ ${#dir} -ge ${#root} ]; do
			find "$dir" -maxdepth 1 -type f ! -name '*.go' \
				\( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \)
			dir=${dir%/*}
		done)
		[ -n "$found" ] || { echo "$0: $module has no license file" >&2 && exit 1; }
		echo "$found" | while read -r file; do echo "$module${file#"$root"}|$file"; done
	done
}

packages=$(dependencies linux ./cmd/pulsemq ./cmd/pulsectl && dependencies darwin ./cmd/pulsemq ./cmd/pulsectl &&
	dependencies windows ./cmd/pulsectl)
files=$(echo "$packages" | sort -u | license_files)

echo 'PulseMQ includes the following third-party software.'
# Some distributions move Go's LICENSE out of GOROOT. golang.org/x/sys has the same one.
notice 'The Go runtime and standard library' "$(go list -m -f '{{.Dir}}' golang.org/x/sys)/LICENSE"
notice lit-html admin/console/lit-html.LICENSE
echo "$files" | LC_ALL=C sort -u | while IFS='|' read -r title file; do notice "$title" "$file"; done
