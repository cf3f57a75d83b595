#!/usr/bin/env bash
# Installs Debian packages for setup.sh. Labs and tests start their own servers, so no service of these packages or of their
# dependencies starts, neither now nor at the next boot. Services that were enabled before stay so.
#
#   debian-packages.sh PACKAGE…
set -euo pipefail
# dpkg needs sbin, which root lacks after a plain `su`.
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin

# Debian's packages ask this program whether they may start a service.
POLICY=/usr/sbin/policy-rc.d

boot_links() { # the links by which systemd and SysV init start services; a link to /dev/null masks one
  {
    find /etc/systemd/system -type l ! -lname /dev/null || true
    find /etc/rc?.d -name 'S*' || true
  } 2>/dev/null | sort
}

disable_new_services() {
  local link
  for link in $(comm -13 <(printf '%s\n' "$links_before") <(boot_links)); do
    case $link in
      /etc/rc?.d/*) mv "$link" "${link/.d\/S/.d/K}" ;;
      *) rm "$link" ;;
    esac
  done
}

finish() {
  rm -f "${own_files[@]}"
  disable_new_services
}

links_before=$(boot_links)
log=$(mktemp)
own_files=("$log")
# Also after a failure or Ctrl-C, which leave some of the packages installed.
trap finish EXIT
if [ ! -e $POLICY ]; then
  own_files+=("$POLICY")
  printf '#!/bin/sh\nexit 101\n' >$POLICY
  chmod 755 $POLICY
fi

export DEBIAN_FRONTEND=noninteractive
# One source that does not answer fails the update, but the others may have the packages.
apt-get -qq update </dev/null >"$log" 2>&1 || true
if ! apt-get -qq -y -o DPkg::Lock::Timeout=300 --no-install-recommends --no-remove install "$@" </dev/null >>"$log" 2>&1; then
  tail -n 20 "$log" >&2
  exit 1
fi
