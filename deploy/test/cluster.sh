#!/usr/bin/env bash
# A Kubernetes cluster of one node inside the machine: the control plane, the kubelet, containerd,
# kube-proxy and CoreDNS. The network namespace "outside" can reach only the node's address.

# shellcheck source=deploy/test/machine.sh
. deploy/test/machine.sh

node=10.200.0.1

kubectl() { inside kubectl "$@"; }
helm() { inside helm "$@"; }

# daemon PROGRAM ARGUMENT... starts a service in the machine.
daemon() { inside systemd-run --quiet --unit "$1" --working-directory /shared "/tools/bin/$1" "${@:2}"; }

# import_image TAG CONTEXT builds an image and gives it to the node.
import_image() {
	build_image "$1" "$2"
	rm -f "$shared/image.tar"
	podman push --quiet "$1" "docker-archive:$shared/image.tar:$1"
	inside ctr --namespace k8s.io images import /shared/image.tar >/dev/null
}

# start_cluster [DISK...] also gives the node the disks with these numbers.
start_cluster() {
	from_conda kube-apiserver kubernetes-helm=4.2.0 kubernetes-client=1.34.3 kubernetes-server=1.34.3 etcd
	from_conda kubelet kubernetes-node=1.34.3
	from_conda coredns coredns
	create_machine
	local disk
	for disk; do add_disk "$disk"; done
	configure_node
	boot
	inside sh -e <<-END
		mount --make-rshared /
		update-alternatives --quiet --set iptables /usr/sbin/iptables-legacy
		# The machine has its own network settings. All other kernel settings are the host's and stay
		# read-only, so the kubelet gets plain files with the values that it would set.
		mount --bind /proc/sys/net /proc/sys/net
		mount -o remount,bind,rw /proc/sys/net
		for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
			kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
			file=\$(mktemp)
			echo "\${setting#*=}" >"\$file"
			mount --bind "\$file" "/proc/sys/\${setting%=*}"
		done
		ln -s null /dev/kmsg
		ip netns add outside
		ip link add node type veth peer name eth0 netns outside
		ip address add $node/24 dev node
		ip link set node up
		ip route add default dev node
		ip -n outside address add 10.200.0.2/24 dev eth0
		ip -n outside link set eth0 up
	END
	local config=--kubeconfig=/root/.kube/config
	daemon etcd --unsafe-no-fsync
	daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $node --cert-dir certificates \
		--token-auth-file tokens --service-account-issuer test --service-account-key-file accounts.key \
		--service-account-signing-key-file accounts.key --service-cluster-ip-range 10.96.0.0/24
	mkdir "$work/pause"
	cp "$root/bin/busybox" "$work/pause"
	printf 'FROM scratch\nCOPY busybox /\nUSER 65535\nENTRYPOINT ["/busybox", "sleep", "inf"]\n' >"$work/pause/Dockerfile"
	import_image localhost/pause:1 "$work/pause"
	await_api_server
	daemon kube-controller-manager $config --leader-elect=false --service-account-private-key-file accounts.key
	daemon kube-scheduler $config --leader-elect=false
	daemon kubelet $config --config kubelet.yaml --node-ip $node
	daemon kube-proxy $config --cluster-cidr 10.244.0.0/24 --conntrack-max-per-core 0 --oom-score-adj 0 \
		--conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
	daemon coredns
	eventually 'NotFound|timed out' kubectl wait --for condition=Ready node/machine
	eventually NotFound kubectl get serviceaccount default
	kubectl label namespace default pod-security.kubernetes.io/enforce=restricted >/dev/null
	kubectl create -f - >/dev/null <<-END
		apiVersion: storage.k8s.io/v1
		kind: StorageClass
		metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
		provisioner: kubernetes.io/no-provisioner
		allowVolumeExpansion: true
	END
}

configure_node() {
	local token
	token=$(openssl rand -hex 16)
	echo "$token,test,1,system:masters" >"$shared/tokens"
	openssl genrsa -out "$shared/accounts.key" 2048 2>/dev/null
	mkdir -p "$root/root/.kube" "$root/etc/cni/net.d"
	install -m 600 /dev/stdin "$root/root/.kube/config" <<-END
		clusters:
		- name: test
		  cluster: {server: "https://$node:6443", certificate-authority: /shared/certificates/apiserver.crt}
		users: [{name: test, user: {token: "$token"}}]
		contexts: [{name: test, context: {cluster: test, user: test}}]
		current-context: test
	END
	# The machine lacks the capability to lower an OOM score.
	cat >"$root/etc/containerd/config.toml" <<-END
		version = 2
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:1"
		restrict_oom_score_adj = true
		disable_apparmor = true
		cni.bin_dir = "/usr/lib/cni"
		[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
		runtime_type = "io.containerd.runc.v2"
		options.SystemdCgroup = true
	END
	cat >"$shared/kubelet.yaml" <<-END
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		cgroupDriver: systemd
		clusterDNS: [$node]
		clusterDomain: cluster.local
		resolvConf: ""
		evictionHard: {nodefs.available: 1Gi}
		failSwapOn: false
		imageGCHighThresholdPercent: 100
		oomScoreAdj: 0
	END
	cat >"$root/etc/cni/net.d/pods.conf" <<-END
		{"cniVersion": "0.4.0", "name": "pods", "type": "ptp",
		 "ipam": {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}
	END
	cat >"$shared/Corefile" <<-END
		cluster.local {
		  cache 30
		  kubernetes {
		    kubeconfig /root/.kube/config test
		  }
		}
		. {
		  template ANY ANY {
		    rcode NXDOMAIN
		  }
		}
	END
	printf 'nameserver %s\nsearch cluster.local\noptions ndots:5\n' $node >"$root/etc/resolv.conf"
}

# add_volume NAME SIZE PATH creates a persistent volume from a directory or a disk. The kubelet
# formats a disk with XFS.
add_volume() {
	kubectl create -f - >/dev/null <<-END
		apiVersion: v1
		kind: PersistentVolume
		metadata: {name: $1}
		spec:
		  storageClassName: local
		  accessModes: [ReadWriteOnce]
		  capacity: {storage: $2}
		  local: {path: $3, fsType: xfs}
		  nodeAffinity:
		    required: {nodeSelectorTerms: [matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]]}
	END
}

# add_volumes COUNT creates persistent volumes from empty directories.
add_volumes() {
	local directory
	for _ in $(seq "$1"); do
		directory=$(inside mktemp --directory /srv/XXXXXX)
		add_volume "$(basename "${directory,,}")-local" 20Gi "$directory"
	done
}

# resize_volume CLAIM does the work of a storage provider's controller: it enlarges the claim's disk to the
# requested size. It then waits until the kubelet has enlarged the mounted file system.
resize_volume() {
	local volume size
	volume=$(kubectl get pvc "$1" --output 'jsonpath={.spec.volumeName}')
	size=$(kubectl get pvc "$1" --output 'jsonpath={.spec.resources.requests.storage}')
	enlarge_disk "${volume#disk-}" "${size}B"
	kubectl patch pvc "$1" --subresource status --patch \
		"status: {allocatedResources: {storage: $size}, allocatedResourceStatuses: {storage: NodeResizePending}}" >/dev/null
	kubectl patch pv "$volume" --patch "spec: {capacity: {storage: $size}}" >/dev/null
	kubectl annotate pod "${1#data-}" "size=$size" >/dev/null # otherwise the kubelet looks only once a minute
	kubectl wait --for "jsonpath={.status.capacity.storage}=$size" --timeout 3m "pvc/$1" >/dev/null
}
