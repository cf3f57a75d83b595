#!/bin/sh
# Keeps the service in step with the installed files. The scripts of the .deb and of the tarball call it:
#   service installed [PREVIOUS_VERSION]    after the files were written
#   service node-changed                    after dpkg has replaced the Node of the host
#   service removing                        before the files are removed
set -eu
prefix=${0%/lib/*}

has_systemd() { [ -d /run/systemd/system ]; }

# 1.0.0-rc.1, which dpkg calls 1.0.0~rc.1, is sorted as 1.0.0.0.rc.1, and 1.0.0 as 1.0.0.1.
is_older() { # version, other version
  ! printf '%s\n' "$2" "$1" | sed -e '/[-~]/!s/$/.1/' -e 's/[-~]/.0./' |
    sort -c -t . -k 1,1n -k 2,2n -k 3,3n -k 4,4n -k 5,5 -k 6,6n 2>/dev/null
}

# A start waits for the store without a time limit.
restart() { systemctl restart --no-block flannelette; }

# In a container without mount namespaces systemd ignores the mounts of the sandbox, but refuses a unit with this setting.
no_mounts=/etc/systemd/system/flannelette.service.d/no-mounts.conf
adapt_sandbox() {
  restore_sandbox
  [ -d /etc/systemd/system ] && ! unshare -m --propagation unchanged true 2>/dev/null || return 0
  mkdir -p "${no_mounts%/*}"
  printf '# Written by the package, because this host allows no mount namespace.\n[Service]\nTemporaryFileSystem=\n' >$no_mounts
}

restore_sandbox() {
  [ -f $no_mounts ] || return 0
  rm $no_mounts
  rmdir "${no_mounts%/*}" 2>/dev/null || true
}

replace_daemon() { # previous version
  has_systemd || return 0
  systemctl daemon-reload
  case $(systemctl is-active flannelette) in
    inactive | failed | deactivating) return 0 ;;
    activating) restart && return 0 ;; # only a daemon that has finished its start can be taken over
  esac
  if is_older "$("$prefix/bin/flannelette" --version)" "$1"; then
    restart
  elif ! systemctl reload flannelette; then
    echo 'flannelette: the takeover failed, and the previous daemon still runs;' \
      'read journalctl -u flannelette, then restart the service or roll back' >&2
  fi
}

# A host with a member of the store of `init` runs its keeper, also if an earlier version has set it up.
replace_keeper() {
  has_systemd && [ -f /etc/flannelette/setup.json ] && [ -d /var/lib/flannelette-etcd ] || return 0
  "$prefix/bin/flannelette" keep-store --upgrade ||
    echo 'flannelette: the store will not follow a new address of this host; repeat flannelette init or join' >&2
}

stop_service() {
  if has_systemd; then
    systemctl stop flannelette
    systemctl reset-failed flannelette 2>/dev/null || true
  fi
  if command -v systemctl >/dev/null; then systemctl --quiet disable flannelette || true; fi
}

# The daemon's keys and endpoints for aws-vpc and gce, one word each. systemd's format is not a script.
cloud_variables() {
  [ ! -r /etc/default/flannelette ] ||
    sed -nE "s/^((AWS|GCE|CLOUDSDK)_[A-Z0-9_]+)=[\"']?([^\"' ]*)[\"']? *\$/\\1=\\3/p" /etc/default/flannelette
}

clean_up() (
  set -f
  for variable in $(cloud_variables); do export "${variable?}"; done
  exec "$prefix/bin/flannelette" cleanup --yes
)

has_podman_network() { [ -f /var/lib/flannelette/podman.nft ]; }
has_docker_network() { [ -f /var/lib/flannelette/docker-network ]; }

# `leave` refuses while containers use the network, and nobody could repeat it after the removal. The containers keep running.
disconnect_containers() { # the program of the engine, and its options
  command -v "$1" >/dev/null || return 0
  "$@" network ls --format '{{.Name}}' --filter label=flannelette | grep -qx flannelette || return 0
  for name in $("$@" ps --all --filter network=flannelette --format '{{.Names}}'); do
    ! "$@" network disconnect flannelette "$name" || echo "flannelette: disconnected the container $name from the pod network"
  done
}

# Without the program nothing could undo the changes of `init` or `join`. The store's data stays.
leave_network() {
  [ ! -f /etc/flannelette/setup.json ] || "$prefix/bin/flannelette" leave --yes --force ||
    echo 'flannelette: the changes that /etc/flannelette/setup.json lists stay on this host' >&2
}

# A node that was not set up by init or join may have these networks too.
remove_engine_networks() {
  # This command says itself what stays.
  ! has_docker_network || "$prefix/bin/flannelette" docker-network --remove || true
  ! has_podman_network || "$prefix/bin/flannelette" podman-network --remove ||
    echo 'flannelette: the Podman network and flannelette-podman.service stay on this host' >&2
}

clean_host() {
  # Without state no daemon has run from this root. In a chroot, devices and rules belong to the host outside.
  [ -d /var/lib/flannelette ] || return 0
  clean_up || echo 'flannelette: devices, routes and rules that are left on this host stay until the next boot' >&2
}

case $1 in
  installed)
    adapt_sandbox
    replace_daemon "${2:-}"
    replace_keeper
    [ -n "${2:-}" ] || echo "flannelette: start a network with flannelette init, or see $prefix/share/doc/flannelette/docs/install.md"
    ;;
  node-changed)
    replace_daemon ''
    replace_keeper
    ;;
  removing)
    ! has_podman_network || disconnect_containers podman
    ! has_docker_network || disconnect_containers docker --host unix:///var/run/docker.sock
    leave_network
    remove_engine_networks
    stop_service
    restore_sandbox
    clean_host
    # The unit's RuntimeDirectory=.
    rmdir /run/flannel /run/flannelette /run/wireguard 2>/dev/null || true
    ;;
esac
