#!/bin/sh
# Removes what the `install` of a tarball has created, and stops the node. This script stays, for a later purge.
#   --purge        also takes the host out of its network, and removes its options and state
#   --files-only   leaves the daemon running, for an upgrade
set -eu
LIB=/usr/local/lib/flannelette
# `service pausing` keeps a copy of the program here.
KEPT=/usr/local/lib/flannelette-removed

fail() {
  echo "flannelette: $1" >&2
  exit 1
}

remove_files() {
  paths=$(grep -v "^$LIB/" "$LIB/installed-paths")
  rm -rf "$LIB"
  # A directory follows its contents in the list.
  echo "$paths" | while read -r path; do
    if [ -d "$path" ]; then
      rmdir "$path" 2>/dev/null || true # another program has put files there
    else
      rm -f "$path"
    fi
  done
}

is_installed() { [ -f "$LIB/installed-paths" ]; }

# An interrupted installation may lack the script.
run_service() { # directory, action
  [ ! -x "$1/service" ] || "$1/service" "$2"
}

reload_units() { [ ! -d /run/systemd/system ] || systemctl daemon-reload; }

remove() {
  run_service $LIB pausing
  script=$(cat $LIB/uninstall)
  remove_files
  reload_units
  (umask 022 && mkdir -p $LIB && printf '%s\n' "$script" >$LIB/uninstall && chmod +x $LIB/uninstall)
  echo "flannelette: a new installation resumes; to delete the options and the state instead: $LIB/uninstall --purge"
}

purge() {
  if is_installed; then
    run_service $LIB purging
    remove_files
  elif other=$(PATH=/usr/local/bin:/usr/bin command -v flannelette); then
    rm -rf $LIB $KEPT
    echo "flannelette: the node stays, because $other belongs to another installation"
    return
  else
    run_service $KEPT/lib/flannelette purging
  fi
  rm -rf $LIB $KEPT /etc/default/flannelette /var/lib/flannelette /var/lib/flannelette-names /var/lib/flannelette-join.key
  reload_units
}

[ "$(id -u)" = 0 ] || fail 'cannot uninstall; run it as root'
is_installed || { [ "$*" = --purge ] && [ -d $LIB ]; } || fail 'no tarball is installed in /usr/local'
case $* in
  --files-only)
    run_service $LIB replacing
    remove_files
    ;;
  '') remove ;;
  --purge) purge ;;
  *) fail 'usage: uninstall [--purge]' ;;
esac
