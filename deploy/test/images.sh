#!/usr/bin/env bash
# Builds helper images from the host's own files, so that deploy/test/docker needs no registry.
# shellcheck disable=SC2154 # common.sh sets $work

has_image() { docker image inspect "$1" >/dev/null 2>&1; }

# copy_programs ROOT PROGRAM... copies programs and their shared libraries into a root file system.
copy_programs() {
	local program
	mkdir -p "$1"/{bin,tmp}
	for program in "${@:2}"; do
		program=$(type -P "$program")
		cp "$program" "$1/bin/"
		ldd "$program" 2>/dev/null || true # it fails for a static program
	done | grep -o '/[^ ]*' | sort -u | xargs cp --parents --dereference --target-directory "$1"
}

# build_tools_image TAG
build_tools_image() {
	copy_programs "$work/tools" pulsectl kcat curl chown
	tar -c -C "$work/tools" . | docker import - "$1" >/dev/null
}

# list_modules prints the directory and the go.mod of each module that the tests compile or notices.sh reads.
list_modules() {
	local os format='{{with .Module}}{{if not .Main}}{{println .Dir}}{{.GoMod}}{{end}}{{end}}'
	for os in linux darwin; do
		GOOS=$os go list -deps -f "$format" ./cmd/pulse{mq,ctl,bench} || return
	done
	GOOS=windows go list -deps -f "$format" ./cmd/pulsectl
}

# go_files lists the host's toolchain, the modules, and the compiled packages in the build cache.
go_files() {
	local path
	printf '%s\n' "$(go env GOROOT)"/{VERSION,go.env,bin/go,lib,pkg,src}
	sort -u "$work/modules" | while read -r path; do
		if [[ -d $path ]]; then echo "$path"; else find "${path%.mod}".* ! -name '*.zip'; fi
	done
	go list -export -deps -f '{{.Export}}' ./cmd/pulse{mq,ctl} | tee "$work/packages"
	# The cache finds a package through an index entry that contains the package's hash.
	grep -oE '[0-9a-f]{64}' "$work/packages" | grep -rlF --include '*-a' --file - "$(go env GOCACHE)"
}

# build_go_image TAG LABEL provides the image for the Dockerfile's build stage, which inherits the label.
build_go_image() {
	local official root=$work/go
	official=$(sed -n 's/^ARG GO_IMAGE=//p' deploy/image/Dockerfile)
	if has_image "$official"; then
		echo "The build stage uses $official."
		printf 'FROM %s\nLABEL %s=1\n' "$official" "$2" | quietly docker build --tag "$1" -
		return
	fi
	echo "The build stage uses a STAND-IN with this machine's Go toolchain, modules and build cache."
	echo "To test the real image, run 'docker pull $official' first."
	copy_programs "$root" sh env cat chmod cp dirname find mkdir sed sort
	install -D bin/image/ca-certificates.crt "$root/etc/ssl/certs/ca-certificates.crt"
	printf '%s\n' GOPROXY=off "GOFLAGS=$GOFLAGS" "GOCACHE=$(go env GOCACHE)" "GOMODCACHE=$(go env GOMODCACHE)" >"$root/go.env"
	go_files | sed 's|^/||' |
		tar -c --dereference --exclude testdata --exclude '*_test.go' --exclude src/cmd -C "$root" . -C / -T - |
		docker import --change "ENV GOENV=/go.env PATH=/bin:$(go env GOROOT)/bin" --change "LABEL $2=1" - "$1" >/dev/null
}
