#!/usr/bin/env bash
# Process 1 of a node of the test cluster (cluster.ts): sets up the node's view of the machine, and runs containerd, the
# kubelet and kube-proxy. Arguments: folder of the cluster, name of the node, its addresses, variant of iptables, archives.
# NODE_CGROUPS lists the node's cgroups, and SHARED_FOLDERS the folders of the machine that it must see, one per line.
set -euo pipefail

if [ -n "${NODE_CGROUPS:-}" ]; then
  for cgroup in $NODE_CGROUPS; do echo 0 >"$cgroup/cgroup.procs"; done
  NODE_CGROUPS='' exec unshare --cgroup bash "$0" "$@"
fi
folder=$1 name=$2 addresses=$3 iptables=$4
archives=("${@:5}")
disk=$folder/$name

mount_sys() { # with the node's devices, and the node's cgroups as the roots of the hierarchies
  local hierarchies path type options
  hierarchies=$(awk '$2 ~ "^/sys/fs/cgroup" && $3 ~ /^cgroup/ { print $2, $3, $4 }' /proc/mounts)
  # The kubelet and runc would also find covered mounts in the mount table.
  while umount --lazy /sys 2>/dev/null; do :; done
  mount -t sysfs -o ro sysfs /sys
  mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
  while read -r path type options; do
    mkdir -p "$path"
    mount -t "$type" -o "$options" "$type" "$path"
  done <<<"$hierarchies"
  # In cgroup v2 the kubelet can enable controllers only in a cgroup without processes.
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    mkdir /sys/fs/cgroup/init
    echo 0 >/sys/fs/cgroup/init/cgroup.procs
  fi
}

keep_shared_folders() { # a folder that the node's disk is about to cover
  local shared
  while read -r shared; do
    [[ $shared = "$1"/* ]] || continue
    mkdir -p "$disk$shared"
    mount --bind -o ro "$shared" "$disk$shared"
  done <<<"$SHARED_FOLDERS"
}

mount_disk() { # /run is lost at a reboot; the rest stays
  local path plugin program
  umount --lazy /run 2>/dev/null || true
  mount -t tmpfs -o mode=755 tmpfs /run
  mkdir -p "$disk"/{etc-changes,etc-work}
  mount -t overlay -o "lowerdir=/etc,upperdir=$disk/etc-changes,workdir=$disk/etc-work" overlay /etc
  # A CNI config of the machine, such as podman's, would make the node ready without a pod network.
  for path in /etc/cni /opt /var/lib /var/log; do
    mkdir -p "$disk$path" "$path"
    keep_shared_folders "$path"
    mount --rbind "$disk$path" "$path"
  done
  mkdir -p /opt/cni/bin
  for plugin in bridge host-local loopback portmap; do ln -sf "/usr/lib/cni/$plugin" /opt/cni/bin; done
  rm -f /etc/resolv.conf
  touch /etc/resolv.conf
  for program in ip{,6}tables{,-save,-restore}; do
    ln -sfn "/usr/sbin/xtables-$iptables-multi" "/etc/alternatives/$program"
  done
}

protect_sysctls() { # only /proc/sys/net belongs to the node
  local setting key
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
  # The kubelet demands these values of the whole machine. It gets plain files.
  mkdir /run/sysctl
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    key=${setting%=*}
    echo "${setting#*=}" >"/run/sysctl/${key##*/}"
    mount --bind "/run/sysctl/${key##*/}" "/proc/sys/$key"
  done
}

wait_until() { # command…
  for _ in {1..3000}; do
    if "$@" >/dev/null 2>&1; then return 0; fi
    sleep 0.1
  done
  echo "gave up waiting for: $*" >&2
  return 1
}

service() { # command…; restarts it as systemd would
  (for _ in {1..50}; do "$@" || sleep 1; done) >>"$folder/log/$name-$1.log" 2>&1 &
}

unpack_images() { # folder, which becomes a root of containerd
  local archive pid
  rm -rf "$1.part"
  containerd --config "$folder/containerd.toml" --root "$1.part" &
  pid=$!
  wait_until test -S /run/containerd/containerd.sock
  for archive in "${archives[@]}"; do ctr --namespace k8s.io images import "$archive"; done
  ctr --namespace k8s.io images tag "docker.io/library/$CURRENT_IMAGE" "docker.io/library/$NEXT_IMAGE"
  kill "$pid"
  wait "$pid"
  rm -rf /run/containerd
  mv -T "$1.part" "$1"
}

# The first node unpacks the archives for all others, until the next run of images.sh, whose lock this takes.
link_images() (
  images=$(dirname "${archives[0]}")
  unpacked=$images/unpacked-$(stat --format='%n %y' "${archives[@]}" | sha256sum | cut -c 1-16)
  exec 9<"$images"
  flock 9
  [ -d "$unpacked" ] || unpack_images "$unpacked"
  # Layers never change, but the databases do.
  cp -al "$unpacked" "$disk/var/lib/containerd"
  cd "$unpacked"
  cp --parents --remove-destination ./*/*.db "$disk/var/lib/containerd"
)

hostname "$name"
mount_sys
mount_disk
protect_sysctls
# unshare has cut the propagation to the machine, so the mounts are shared with the node's containers only.
mount --make-rshared /
# The settings that kubeadm's guide asks for.
sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 \
  net.bridge.bridge-nf-call-iptables=1 net.bridge.bridge-nf-call-ip6tables=1
# Debian's default. A new namespace would inherit the machine's value.
sysctl -qw net.ipv4.conf.all.rp_filter=2
ip link set lo up

[ -d /var/lib/containerd ] || link_images
service containerd --config "$folder/containerd.toml"
wait_until test -S /run/containerd/containerd.sock
# cluster.ts creates the file when the node has its addresses and the API server answers.
wait_until rm "$disk/connected"
service kubelet --config "$folder/kubelet.json" --kubeconfig "$folder/$name.kubeconfig" --node-ip "$addresses"
service kube-proxy --config "$folder/kube-proxy.json"
# While it waits, bash reaps the orphans that process 1 inherits.
wait
