#!/bin/sh
# Installs this unpacked tarball into /usr/local, or replaces the version there. Lists every path that it creates for
# /usr/local/lib/flannelette/uninstall. Uses only programs and options of POSIX.
set -eu
umask 022
PREFIX=/usr/local
LIST=$PREFIX/lib/flannelette/installed-paths
# A service finds the host's Node only here.
SYSTEM_PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

fail() {
  echo "flannelette: $1" >&2
  exit 1
}

# The fifth byte of a program is its class. `uname` does not tell, because a 64-bit kernel also runs 32-bit systems.
has_32_bits() { [ "$(od -An -tu1 -j4 -N1 /bin/sh | tr -d ' ')" = 1 ]; }

# Only the native module shows whether a tarball without Node suits this host.
runs_here() (
  PATH=$PWD/lib/flannelette:$SYSTEM_PATH
  if ! complaint=$(bin/flannelette --version 2>&1 >/dev/null); then
    # refuse_host explains a native module that does not load.
    case $complaint in '' | *koffi*) ;; *) printf '%s\n' "$complaint" >&2 ;; esac
    exit 1
  fi
  cd lib/flannelette && node -e 'require("koffi")' 2>/dev/null
)

refuse_host() {
  ! has_32_bits || fail 'this is a 32-bit system, and flannelette needs 64-bit pointers for its system calls; use a 64-bit system'
  libc='glibc 2.28 or newer'
  for loader in /lib/ld-musl-*; do [ ! -e "$loader" ] || libc=musl; done
  fail "this tarball does not run here; it must be the one for $(uname -m) with $libc, and needs libstdc++ and a Node"
}

# A directory that exists, or a link to one, keeps its owner and mode.
copy() { # path
  if [ -d "$1" ] && [ -d "$PREFIX/$1" ]; then
    for entry in "$1"/* "$1"/.[!.]*; do
      [ ! -e "$entry" ] || copy "$entry"
    done
  else
    rm -f "$PREFIX/$1"
    cp -RP "$1" "$PREFIX/$1"
    chmod -R go=rX "$PREFIX/$1"
  fi
}

for program in cat chmod cp dirname find grep id mkdir rm rmdir sed sort; do
  command -v "$program" >/dev/null || fail "the program $program is missing; install it. Nothing was changed"
done
cd "$(dirname "$0")"
[ $# = 0 ] || fail "install takes no arguments; it installs into $PREFIX"
[ "$(id -u)" = 0 ] || fail "cannot install into $PREFIX; run it as root"
runs_here || refuse_host

previous=''
if [ -f "$LIST" ]; then
  previous=$("$PREFIX/bin/flannelette" --version) || true
  lib/flannelette/preinst upgrade "$previous"
  "$PREFIX/lib/flannelette/uninstall" --files-only
elif other=$(PATH=$PREFIX/bin:/usr/bin command -v flannelette); then
  fail "$other belongs to another installation; remove that with apt-get or npm first"
elif [ -d $PREFIX/lib/flannelette-removed ]; then
  lib/flannelette/preinst install removed
fi

created=$(find bin lib share -depth | while read -r path; do [ -d "$PREFIX/$path" ] || echo "$PREFIX/$path"; done)
# These two come first, so that an interrupted installation can be repeated or removed.
mkdir -p "$PREFIX/lib/flannelette"
copy lib/flannelette/uninstall
printf '%s\n' "$LIST" "$created" >"$LIST"
for directory in bin lib share; do copy "$directory"; done
if [ ! -e /etc/default/flannelette ]; then
  mkdir -p /etc/default
  (umask 077 && cat share/doc/flannelette/docs/deploy/flannelette.default >/etc/default/flannelette)
fi
"$PREFIX/lib/flannelette/service" installed "$previous"
