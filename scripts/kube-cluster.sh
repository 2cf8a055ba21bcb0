#!/bin/sh
# Runs a command beside a throwaway Kubernetes cluster of one node, as root.
#
#   scripts/kube-cluster.sh COMMAND...
#
# The cluster and the command share new network, mount, process and cgroup
# namespaces, so the cluster reaches no other machine and ends with the command.
# The command gets KUBECONFIG, CONTAINERD_ADDRESS for "ctr -n k8s.io images import",
# and CLUSTER_DIR with the logs. Nothing enforces a NetworkPolicy here.
set -eu
for program in etcd kube-apiserver kube-controller-manager kube-scheduler kube-proxy kubelet kubectl coredns containerd ctr runc nft ip gcc openssl; do
	command -v $program >/dev/null || { echo "kube-cluster: $program is not installed; run scripts/test-deps.sh cluster" >&2 && exit 1; }
done

# own_cgroups prints the directory of this process in each cgroup hierarchy.
own_cgroups() {
	while IFS=: read -r _ controllers path; do
		root=/sys/fs/cgroup/${controllers#name=}
		[ -n "$controllers" ] || [ ! -d /sys/fs/cgroup/unified ] || root=/sys/fs/cgroup/unified
		echo "$root$path"
	done </proc/self/cgroup
}

if [ $$ != 1 ]; then
	CLUSTER_DIR=$(mktemp -d)
	export CLUSTER_DIR
	cgroups=$(own_cgroups | sed "s,\$,/pushfleet-kube-$$,")
	# $cgroups is a list.
	trap 'find $cgroups -depth -type d -exec rmdir {} +; rm -rf "$CLUSTER_DIR"' EXIT
	trap 'exit 130' INT TERM
	for dir in $cgroups; do
		mkdir "$dir"
		for file in cpuset.cpus cpuset.mems; do
			[ ! -f "$dir/$file" ] || cat "$dir/../$file" >"$dir/$file"
		done
		# By default the whole cluster would have the weight of one process.
		[ ! -f "$dir/cpu.shares" ] || echo 8192 >"$dir/cpu.shares"
	done
	(
		for dir in $cgroups; do echo 0 >"$dir/cgroup.procs"; done
		exec unshare --net --mount --uts --ipc --cgroup --pid --kill-child --mount-proc sh "$0" "$@"
	)
	exit
fi

dir=$CLUSTER_DIR
node=10.88.0.1
dns=10.88.0.2

isolate() {
	hostname node
	mounts=$(awk '$3 ~ /^cgroup2?$/ { print $3, $2, $4 }' /proc/self/mounts)
	echo "$mounts" | while read -r type path options; do
		umount "$path"
		mount -t "$type" -o "$options" cgroup "$path"
	done
	# Kubelet and containerd have fixed paths below these directories.
	for path in /run /var/lib /var/log; do
		mkdir -p "$dir/root$path"
		mount --bind "$dir/root$path" $path
	done
	# Kubelet would write these settings, which belong to the whole machine.
	for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
		file=$(mktemp -p "$dir")
		echo "${setting#*=}" >"$file"
		[ ! -e "/proc/sys/${setting%=*}" ] || mount --bind "$file" "/proc/sys/${setting%=*}"
	done
	mount --make-rshared /
	ip link set lo up
	ip link add pods address 02:00:00:00:00:01 type bridge # without an address, it would change with the pods
	ip address add $node/24 dev pods
	ip address add $dns/24 dev pods
	ip link set pods up
	ip route add default dev pods
}

start() { "$@" >"$dir/$1.log" 2>&1 & }

# await COMMAND... repeats a command until it succeeds, for up to three minutes.
await() {
	deadline=$(($(date +%s) + 180))
	until "$@" >"$dir/await" 2>&1; do
		[ "$(date +%s)" -lt $deadline ] || { tail -n 5 "$dir"/*.log "$dir/await" >&2 && exit 1; }
		sleep 1
	done
}

control_plane() {
	openssl genrsa -out "$dir/accounts.key" 2048 2>/dev/null
	token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >"$dir/tokens"
	start etcd --data-dir "$dir/etcd" --unsafe-no-fsync
	start kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir "$dir/certs" --advertise-address $node \
		--service-cluster-ip-range 10.96.0.0/24 --token-auth-file "$dir/tokens" --authorization-mode RBAC \
		--service-account-issuer https://kubernetes.default.svc --service-account-key-file "$dir/accounts.key" \
		--service-account-signing-key-file "$dir/accounts.key" --kubelet-preferred-address-types InternalIP
	cat >"$KUBECONFIG" <<-YAML
		apiVersion: v1
		kind: Config
		current-context: test
		clusters: [{name: test, cluster: {server: "https://$node:6443", certificate-authority: $dir/certs/apiserver.crt}}]
		users: [{name: admin, user: {token: "$token"}}]
		contexts: [{name: test, context: {cluster: test, user: admin}}]
	YAML
	await kubectl get --raw /readyz
	start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --root-ca-file "$dir/certs/apiserver.crt" --flex-volume-plugin-dir "$dir/volume-plugins"
	start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false
	start kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode nftables --cluster-cidr 10.88.0.0/24 --conntrack-max-per-core 0 --oom-score-adj 0
	# Answers are cached for 30 s, as in a cluster from kubeadm.
	printf '.:53 {\nbind %s\nkubernetes cluster.local {\nkubeconfig %s test\nttl 30\n}\ncache 30\n}\n' $dns "$KUBECONFIG" >"$dir/Corefile"
	start coredns -conf "$dir/Corefile"
}

# pause_image imports the image of the process that holds a pod's namespaces.
pause_image() (
	mkdir "$dir/pause" && cd "$dir/pause"
	echo 'int pause(void); int main(void) { for (;;) pause(); }' | gcc -static -o pause -x c -
	tar -cf layer.tar pause
	printf '{"architecture":"%s","os":"linux","config":{"Entrypoint":["/pause"]},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
		"$(go env GOHOSTARCH)" "$(sha256sum layer.tar | cut -d' ' -f1)" >config.json
	echo '[{"Config":"config.json","RepoTags":["localhost/pause:1"],"Layers":["layer.tar"]}]' >manifest.json
	tar -c manifest.json config.json layer.tar | ctr -n k8s.io images import - >/dev/null
)

worker() {
	mkdir "$dir/cni"
	cat >"$dir/cni/pods.conflist" <<-JSON
		{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isDefaultGateway": true, "hairpinMode": true,
		"ipam": {"type": "host-local", "ranges": [[{"subnet": "10.88.0.0/24", "rangeStart": "10.88.0.10", "gateway": "$node"}]]}}]}
	JSON
	cat >"$dir/containerd.toml" <<-TOML
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:1"
		restrict_oom_score_adj = true
		cni = {bin_dir = "/usr/lib/cni", conf_dir = "$dir/cni"}
	TOML
	start containerd --config "$dir/containerd.toml"
	await ctr version
	pause_image
	cat >"$dir/kubelet.yaml" <<-YAML
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		containerRuntimeEndpoint: unix://$CONTAINERD_ADDRESS
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		clusterDNS: [$dns]
		clusterDomain: cluster.local
		resolvConf: ""
		failSwapOn: false
		failCgroupV1: false
		oomScoreAdj: 0
		imageGCHighThresholdPercent: 100
		evictionHard: {memory.available: 100Mi}
		volumePluginDir: $dir/volume-plugins
	YAML
	start kubelet --config "$dir/kubelet.yaml" --kubeconfig "$KUBECONFIG" --node-ip $node --node-labels topology.kubernetes.io/zone=a
	await kubectl wait --for condition=Ready node/node
}

# volumes makes twelve local volumes of the default storage class.
volumes() {
	echo '{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner, volumeBindingMode: WaitForFirstConsumer,
		metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}'
	for i in $(seq 12); do
		mkdir -p "$dir/volumes/$i"
		echo "---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: local-$i}, spec: {storageClassName: local, capacity: {storage: 20Gi},
		accessModes: [ReadWriteOnce], local: {path: $dir/volumes/$i},
		nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}"
	done
}

export KUBECONFIG="$dir/kubeconfig" KUBECACHEDIR="$dir/cache" CONTAINERD_ADDRESS=/run/containerd/containerd.sock
isolate
control_plane
worker
{ echo --- && volumes; } | tr -d '\t' | kubectl apply -f - >/dev/null
echo "kube-cluster: the cluster is ready; its logs are in $dir" >&2
"$@"
