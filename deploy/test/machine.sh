#!/usr/bin/env bash
# A Debian container that boots systemd, for the tests in this directory. Its network has no route to
# the host, and it can't change the host's clock or kernel settings. It sees the repository at /repo,
# the tools at /tools, and the directory $shared at /shared.

# shellcheck source=deploy/test/common.sh
. deploy/test/common.sh

[[ $(id -u) == 0 ]] || fail "this test needs root"
root=$work/machine/rootfs shared=$work/shared machine=pulsemq-test-$$ disks=()
mkdir "$shared"

runc() { "$tools/bin/runc" --root "$work/runc" "$@"; }

# inside COMMAND... runs a command in the machine, as root.
inside() { runc exec "$machine" "$@"; }

create_machine() {
	from_conda runc runc=1.4.1
	from_conda jq jq
	if [[ ! -x $tools-bookworm/usr/sbin/mkfs.xfs ]]; then
		command -v mmdebstrap >/dev/null || fail "install mmdebstrap and debian-archive-keyring"
		rm -rf "$tools-bookworm" "$tools-bookworm.new"
		mmdebstrap --quiet --variant=essential bookworm "$tools-bookworm.new" \
			--include=systemd,dbus,rpm,procps,curl,iproute2,iptables,busybox-static,containerd,containernetworking-plugins,xfsprogs
		mv "$tools-bookworm.new" "$tools-bookworm"
	fi
	mkdir "$work/machine"
	cp -a "$tools-bookworm" "$root"
	echo machine >"$root/etc/hostname"
	echo '127.0.0.1 localhost machine' >"$root/etc/hosts"
	: >"$root/etc/resolv.conf"
	runc spec --bundle "$work"
	# The relative cgroup path keeps the machine within this process's own limits.
	jq --arg name "$machine" --arg repo "$PWD" --arg tools "$tools" --arg shared "$shared" '
		def bind($from; $to; $mode): {type: "bind", source: $from, destination: $to, options: ["bind", $mode]};
		("CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP NET_BIND_SERVICE NET_ADMIN " +
			"NET_RAW SYS_CHROOT SYS_PTRACE SYS_ADMIN MKNOD SETFCAP AUDIT_WRITE" | split(" ") | map("CAP_" + .)) as $capabilities
		| .hostname = "machine"
		| .root.readonly = false
		| .process = {
			args: ["/lib/systemd/systemd"], cwd: "/repo", user: {uid: 0, gid: 0},
			env: ["container=runc", "HOME=/root", "PATH=/usr/sbin:/usr/bin:/tools/bin:/shared"],
			capabilities: {bounding: $capabilities, effective: $capabilities, permitted: $capabilities}
		}
		| (.mounts[] | select(.type == "cgroup").options) -= ["ro"]
		| .mounts += [bind($repo; "/repo"; "ro"), bind($tools; "/tools"; "ro"), bind($shared; "/shared"; "rw")]
		| .linux.namespaces = (["pid", "network", "ipc", "uts", "mount", "cgroup"] | map({type: .}))
		| .linux.rootfsPropagation = "private"
		| .linux.cgroupsPath = $name' "$work/config.json" >"$work/machine/config.json"
	go build -o "$shared/" ./tools/system/chaos
}

# add_disk N gives the machine a disk of 1 GiB before it boots, and stores the device's path in disks[N].
add_disk() {
	local config held
	truncate --size 1G "$work/disk-$1"
	disks[$1]=$(losetup --find --show "$work/disk-$1")
	# The kernel detaches an open device when it is closed, so it can't outlive the test.
	exec {held}<"${disks[$1]}"
	losetup --detach "$(readlink /dev/fd/$held)"
	config=$(jq --arg path "${disks[$1]}" --argjson device "$(stat --format '{"type": "b", "major": %Hr, "minor": %Lr}' "${disks[$1]}")" '
		.linux.devices += [$device + {path: $path}]
		| .linux.resources.devices += [$device + {allow: true, access: "rw"}]' "$work/machine/config.json")
	echo "$config" >"$work/machine/config.json"
}

# enlarge_disk N SIZE
enlarge_disk() {
	truncate --size "$2" "$work/disk-$1"
	losetup --set-capacity "${disks[$1]}"
}

boot() {
	runc run --bundle "$work/machine" "$machine" </dev/null >>"$work/machine.log" 2>&1 &
	booted=$!
	eventually 'does not exist|Failed to connect|not been booted|^inactive' inside systemctl is-active multi-user.target
}

# shut_down stops all services in order, as a reboot does.
shut_down() {
	runc kill "$machine" "$(kill -l RTMIN+4)"
	wait "$booted" || true # systemd's exit status says nothing about the services
}

# remove_machine STATUS calls the test's show_logs first if the test failed.
remove_machine() {
	if (($1)); then show_logs >&2 || true; fi
	runc delete --force "$machine" 2>/dev/null || true
	wait
}

# start_load ADDRESS [PREFIX...] sends messages as the user ops until stop_load. PREFIX is a
# command to run the producer with.
start_load() {
	coproc load { inside "${@:2}" chaos -against "$1" -user ops -secret-file /shared/password; }
	loading=$!
	verify_load "the load starts"
}

# verify_load STEP checks that every message since start_load was acknowledged and is stored once.
verify_load() {
	local result
	{ echo >&"${load[1]}" && read -r result <&"${load[0]}"; } || fail "the load failed: $1"
	echo "ok ${SECONDS}s: $1 ($result)"
}

stop_load() {
	local input=${load[1]}
	exec {input}>&-
	wait "$loading"
}
