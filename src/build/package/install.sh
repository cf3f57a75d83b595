#!/bin/sh
# Installs this unpacked tarball into /usr/local, or replaces the version there. Lists every path that it creates for
# /usr/local/lib/flannelette/uninstall.
set -eu
umask 022
PREFIX=/usr/local
LIST=$PREFIX/lib/flannelette/installed-paths

fail() {
  echo "flannelette: $1" >&2
  exit 1
}

cd "$(dirname "$0")"
[ $# = 0 ] || fail "install takes no arguments; it installs into $PREFIX"
[ "$(id -u)" = 0 ] || fail "cannot install into $PREFIX; run it as root"
bin/flannelette --version >/dev/null || fail "this tarball does not run here; use the one for $(uname -m), with glibc"

previous=''
if [ -f "$LIST" ]; then
  previous=$("$PREFIX/bin/flannelette" --version) || true
  "$PREFIX/lib/flannelette/uninstall" --files-only
elif other=$(PATH=$PREFIX/bin:/usr/bin command -v flannelette); then
  fail "$other belongs to another installation; remove that with apt-get or npm first"
fi

created=$(find bin lib share -depth | while read -r path; do [ -d "$PREFIX/$path" ] || echo "$PREFIX/$path"; done)
# These two come first, so that an interrupted installation can be repeated or removed.
install -D lib/flannelette/uninstall "$PREFIX/lib/flannelette/uninstall"
printf '%s\n' "$LIST" "$created" >"$LIST"
tar -c --mode=go=rX bin lib share | tar -x -C "$PREFIX" --no-same-owner --no-overwrite-dir --keep-directory-symlink
[ -e /etc/default/flannelette ] ||
  install -D -m 600 share/doc/flannelette/docs/deploy/flannelette.default /etc/default/flannelette
"$PREFIX/lib/flannelette/service" installed "$previous"
