#!/usr/bin/env bash
# Functions for the deployment tests, which source this file from the repository's root. Missing
# tools are installed in $TOOLS, not in the system.

tools=${TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/pulsemq/deploy}
PATH=$tools/bin:$tools-debian/usr/bin:$PATH
work=$(mktemp -d)
servers=()
finish() {
	local status=$?
	if [[ -d $work/machine ]]; then remove_machine $status; fi
	if ((${#servers[@]})); then
		{ kill -KILL "${servers[@]}" && wait; } 2>/dev/null || true
	fi
	if [[ -d $work/containers ]]; then podman rm --all --force >/dev/null || true; fi
	rm -rf "$work"
}
trap finish EXIT

fail() {
	echo "$0: $*" >&2
	exit 1
}

# from_conda PROGRAM PACKAGE... brings packages unless the program is among the tools.
from_conda() {
	local verb=create
	[[ -x $tools/bin/$1 ]] && return
	[[ -d $tools/conda-meta ]] && verb=install
	micromamba $verb -y -q -p "$tools" -c conda-forge "${@:2}" >/dev/null
}

# from_debian PROGRAM PACKAGE unpacks a package, so that none of its services starts.
from_debian() {
	command -v "$1" >/dev/null && return
	mkdir -p "$tools-debian"
	(cd "$work" && apt-get -qq download "$2" && dpkg -x "$2"_*.deb "$tools-debian")
}

# says PATTERN COMMAND... wants the command to succeed and to print the pattern.
says() {
	local out
	out=$("${@:2}" 2>&1) || fail "${*:2} failed: $out"
	grep -q -- "$1" <<<"$out" || fail "${*:2} did not print '$1': $out"
}

# quietly COMMAND... shows the command's output only if it fails.
quietly() { says '' "$@"; }

# refused COMMAND... succeeds if the command fails.
refused() { ! "$@"; }

# eventually MEANWHILE COMMAND... repeats a read until it succeeds. The output of every failure must match the
# extended regular expression MEANWHILE.
eventually() {
	local out
	for _ in {1..600}; do
		out=$("${@:2}" 2>&1) && return
		grep -qE -- "$1" <<<"$out" || break
		sleep 0.5
	done
	tail -n 20 "$work"/*.log >&2 || true
	fail "${*:2} failed: $out"
}

await_api_server() {
	eventually 'refused|readyz check failed|certificate-authority|handshake timeout' kubectl get --raw /readyz
}

# version_of CHECKOUT prints the version that the programs, the chart and the SDKs share.
version_of() { sed -n 's/^const Release = "\(.*\)"/\1/p' "$1/core/version.go"; }

# previous_release prints the directory of a checkout of the latest release.
previous_release() {
	local commit
	commit=$(awk 'END { print $1 }' tools/release/upgrade/releases.txt)
	if [[ ! -d $work/previous ]]; then
		git clone --quiet --shared --no-tags --no-checkout . "$work/previous"
		git -C "$work/previous" checkout --quiet "$commit"
	fi
	echo "$work/previous"
}

# build_packages CHECKOUT DIRECTORY [TARGETS] builds archives, debs and rpms. Without TARGETS they are
# for this machine, and if it is empty they are for all platforms.
build_packages() {
	from_conda goreleaser goreleaser=2.11.2 syft=1.44.0
	local targets=${3-linux_$(go env GOARCH)} snapshot=(--snapshot)
	if git -C "$1" describe --tags --exact-match >/dev/null 2>&1; then snapshot=(); fi
	sed -e "${targets:+s/targets: .*/targets: [$targets]/}" -e "s|^dist: .*|dist: $2|" \
		"$1/deploy/packages/goreleaser.yaml" >"$work/goreleaser.yaml"
	says succeeded env --chdir "$1" RELEASE="$(version_of "$1")" \
		goreleaser release --clean --skip=publish --config "$work/goreleaser.yaml" "${snapshot[@]}"
}

# podman keeps its settings, images and containers in this run's directory.
podman() {
	HOME=$work PODMAN_IGNORE_CGROUPSV1_WARNING=1 CONTAINERS_CONF=$work/containers.conf command podman \
		--root "$work/containers" --runroot "$work/run" --tmpdir "$work/podman" --storage-driver vfs \
		--runtime "$tools/bin/runc" --cgroup-manager cgroupfs --events-backend none "$@"
}

# build_image TAG CONTEXT [FLAG...]
build_image() {
	from_conda podman podman=5.8.2 netavark runc=1.4.1
	printf '[engine]\nhelper_binaries_dir = ["%s/lib/podman", "%s/bin"]\n' "$tools" "$tools" \
		>"$work/containers.conf"
	# The package has no policy for images. This run pulls none, and copies only those that it built.
	mkdir -p "$work/.config/containers"
	echo '{"default": [{"type": "reject"}],
		"transports": {"containers-storage": {"": [{"type": "insecureAcceptAnything"}]}}}' >"$work/.config/containers/policy.json"
	# In the OCI format, Podman drops the health check.
	podman build --quiet --format docker --tag "$1" "${@:3}" "$2" >/dev/null
}
