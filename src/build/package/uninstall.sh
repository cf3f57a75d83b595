#!/bin/sh
# Removes what the `install` of a tarball has created, and the node's devices, routes and rules.
#   --purge        also removes /etc/default/flannelette, /var/lib/flannelette and /var/lib/flannelette-names
#   --files-only   leaves the daemon running, for an upgrade
set -eu
LIB=/usr/local/lib/flannelette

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

[ "$(id -u)" = 0 ] || fail 'cannot uninstall; run it as root'
[ -f "$LIB/installed-paths" ] || fail 'no tarball is installed in /usr/local'
case $* in
  --files-only)
    [ ! -x "$LIB/service" ] || "$LIB/service" replacing
    remove_files
    ;;
  '' | --purge)
    [ ! -x "$LIB/service" ] || "$LIB/service" removing
    remove_files
    [ "$*" != --purge ] || rm -rf /etc/default/flannelette /var/lib/flannelette /var/lib/flannelette-names
    [ ! -d /run/systemd/system ] || systemctl daemon-reload
    ;;
  *) fail 'usage: uninstall [--purge]' ;;
esac
