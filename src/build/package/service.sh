#!/bin/sh
# Keeps the service in step with the installed files. The scripts of the .deb and of the tarball call it:
#   service installed [PREVIOUS_VERSION]    after the files were written
#   service node-changed                    after dpkg has replaced the Node of the host
#   service replacing                       before the files of another version are written
#   service not-replaced                    after that version has refused the upgrade
#   service pausing                         before the files are removed; the host stays in its network
#   service purging                         before the files are purged, or after their removal from the copy that it has kept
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

# flannelette-unit writes it. An earlier version would keep its limits, but never adapt them.
sandbox=/run/systemd/system/flannelette.service.d/00-sandbox.conf
relay_sandbox=/run/systemd/system/flannelette-multicast.service.d/00-sandbox.conf

remove_drop_in() { # path
  [ -f "$1" ] || return 0
  rm "$1"
  rmdir "${1%/*}" 2>/dev/null || true
}

print_sandbox_exceptions() {
  [ ! -f $sandbox ] || sed -n 's/^# On this host/flannelette: on this host/p' $sandbox
}

# The daemon does not read variables with this spelling. A stored file may still have them.
upgrade_options() {
  grep -qs FLANNELLETTE_ /etc/default/flannelette || return 0
  "$prefix/bin/flannelette" upgrade-options /etc/default/flannelette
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
    return 0
  fi
  systemctl reload flannelette || echo 'flannelette: the takeover failed, and the previous daemon still runs;' \
    'read journalctl -u flannelette, then restart the service or roll back' >&2
}

restart_firewall() {
  has_systemd && [ "$(systemctl is-enabled flannelette-firewall 2>/dev/null)" = enabled ] || return 0
  systemctl restart --no-block flannelette-firewall
}

# This also stops the units that wait in its place, which 0.12.0 does not know.
stop_firewall() { ! has_systemd || systemctl stop flannelette-firewall 2>/dev/null || true; }

# A host with a member of the store of `init` runs its keeper, also if its setup has no such unit yet.
replace_keeper() {
  has_systemd && [ -f /etc/flannelette/setup.json ] || return 0
  restart_firewall
  "$prefix/bin/flannelette" keep-store --upgrade ||
    echo 'flannelette: the service that keeps the store of this host does not run; repeat flannelette init or join' >&2
}

# The operator may have copied this service, as an installation with npm requires. Such a copy does not change with the package.
replace_names() {
  has_systemd || return 0
  if [ -f /etc/systemd/system/flannelette-names.service ] || [ -f /usr/local/sbin/flannelette-names ]; then
    echo 'flannelette: a copy of flannelette-names hides the one of the package; flannelette doctor says how to switch'
  elif systemctl --quiet is-active flannelette-names; then
    "$prefix/bin/flannelette" names --restart || true # it has said why, and systemd tries again
  fi
}

# The unit that podman-network has stored may have an order that can hold Podman's containers back without a limit.
release_podman() {
  unit=/etc/systemd/system/flannelette-podman.service
  order=Before=podman-restart.service
  grep -qsx $order $unit || return 0
  sed -i "/^$order\$/d" $unit || echo "flannelette: cannot remove $order from $unit" >&2
}

replace_relay() {
  has_systemd || return 0
  systemctl try-restart --no-block flannelette-multicast 2>/dev/null || true # it may be masked
}

stop_service() { # unit
  if has_systemd; then
    # Only a member of the store has a keeper, and after a removal the units are gone.
    systemctl stop "$1" 2>/dev/null || true
    systemctl reset-failed "$1" 2>/dev/null || true
  fi
  systemctl --quiet disable "$1" 2>/dev/null || true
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

# `leave` refuses while containers use the network, and nobody could repeat it after the purge. The containers keep running.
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

# The units that `pause` has disabled, one on each line.
paused_units=/var/lib/flannelette/paused-units
pausable_units='flannelette flannelette-etcd-keeper flannelette-firewall flannelette-names flannelette-multicast'

# Lease, login, the store and the networks of the engines stay.
pause() {
  for unit in $pausable_units; do
    if [ -d /var/lib/flannelette ] && [ "$(systemctl is-enabled $unit 2>/dev/null)" = enabled ]; then
      echo $unit >>$paused_units
    fi
    stop_service $unit
  done
  [ ! -d /var/lib/flannelette ] || echo 'flannelette: the daemon has stopped; this host keeps its subnet, login and networks'
  if systemctl --quiet is-active flannelette-etcd 2>/dev/null; then
    echo 'flannelette: flannelette-etcd.service keeps running, because other hosts may need this member of the store'
  fi
}

# A purge that follows a removal has no program, but only the program can release the lease, withdraw a member of the store, and
# remove the network of an engine. dpkg deletes the options, which have the login, before it runs a script.
kept=$prefix/lib/flannelette-removed

copy_program() { # options of cp
  rm -rf "$kept"
  (umask 077 && mkdir -p "$kept/bin" "$kept/lib") &&
    cp "$@" "$prefix/bin/flannelette" "$kept/bin" &&
    cp "$@" "$prefix/lib/flannelette" "$kept/lib" &&
    { [ ! -f /etc/default/flannelette ] || cp -p /etc/default/flannelette "$kept/options"; }
}

# Containers of the node still start at boot, and the file of `init` still switches forwarding on.
boot_unit=/etc/systemd/system/flannelette-boot.service

keep_boot_unit() {
  [ ! -e $boot_unit ] || return 0
  cp "$prefix/bin/flannelette-unit" "$kept/bin"
  sed "s,/usr/bin/env flannelette-unit,$kept/bin/flannelette-unit," "$prefix/lib/systemd/system/flannelette-boot.service" >$boot_unit
  systemctl --quiet enable flannelette-boot 2>/dev/null || true
}

remove_kept_boot_unit() {
  grep -qs /flannelette-removed/ $boot_unit || return 0
  systemctl --quiet disable flannelette-boot 2>/dev/null || true
  rm $boot_unit
}

# Other hosts reach a member of the store only through the gate of its keeper, so that runs on from the copy.
keep_keeper() {
  has_systemd && grep -qsx flannelette-etcd-keeper $paused_units || return 0
  systemctl --quiet enable flannelette-etcd-keeper && "$kept/bin/flannelette" keep-store --upgrade ||
    echo 'flannelette: the keeper has stopped, so other hosts cannot reach this member of the store' >&2
}

has_lasting_changes() { [ -f /etc/flannelette/setup.json ] || has_podman_network || has_docker_network; }

keep_program() {
  has_lasting_changes || return 0
  # Hard links need no space on a full disk.
  if copy_program -RPl 2>/dev/null || copy_program -RP; then
    echo "flannelette: kept a copy of the program in $kept, which a purge needs and then deletes"
    keep_boot_unit
    keep_keeper
  else
    rm -rf "$kept"
    echo 'flannelette: cannot keep a copy of the program; before a purge, install the package again' >&2
  fi
}

restore_options() {
  [ -e /etc/default/flannelette ] || [ ! -f "$prefix/options" ] || cp -p "$prefix/options" /etc/default/flannelette
}

remove_runtime_files() {
  remove_drop_in $sandbox
  remove_drop_in $relay_sandbox
  rm -f /run/flannelette/firewall-due
  # The unit's RuntimeDirectory=.
  rmdir /run/flannel /run/flannelette /run/wireguard 2>/dev/null || true
}

resume() {
  [ -f $paused_units ] || return 0
  for unit in $pausable_units; do
    grep -qx $unit $paused_units || continue
    systemctl --quiet enable $unit || continue
    ! has_systemd || systemctl start --no-block $unit
    echo "flannelette: enabled $unit.service again"
  done
  rm $paused_units
}

case $1 in
  installed)
    remove_kept_boot_unit
    rm -rf "$kept"
    release_podman
    upgrade_options
    replace_daemon "${2:-}"
    print_sandbox_exceptions
    replace_names
    replace_relay
    resume
    replace_keeper
    [ -n "${2:-}" ] || echo "flannelette: start a network with flannelette init, or see $prefix/share/doc/flannelette/docs/install.md"
    ;;
  node-changed)
    replace_daemon ''
    replace_names
    replace_relay
    replace_keeper
    ;;
  replacing)
    remove_drop_in $sandbox
    stop_firewall
    ;;
  not-replaced) restart_firewall ;;
  pausing)
    pause
    # Without the routes and rules, the host would be a router, and its containers would send by the default route.
    has_lasting_changes || clean_host
    remove_runtime_files
    keep_program
    ;;
  purging)
    restore_options
    remove_kept_boot_unit
    # Its port would keep the bridges of the containers.
    stop_service flannelette-multicast
    ! has_podman_network || disconnect_containers podman
    ! has_docker_network || disconnect_containers docker --host unix:///var/run/docker.sock
    leave_network
    remove_engine_networks
    stop_service flannelette-names
    stop_service flannelette
    clean_host
    remove_runtime_files
    ;;
esac
