#!/usr/bin/env bash
# Makes a fresh Debian ready for `npm run demo`: Debian packages, npm packages, build. Without root it names the missing
# Debian packages. Depends on nothing but bash, coreutils and Node. The setup of the tests sources this file.
#
# With CRLF bash can run only a line that ends in a comment, so this check stands before all others, and before any empty line.
if [[ $(head -n 1 "$0") = *$'\r' ]]; then #
  echo 'setup: the files of this clone have CRLF line endings; clone it again: git -c core.autocrlf=false clone URL' >&2 #
  exit 1 #
fi #
set -euo pipefail

NEED_NODE='20.19.0'
# command or file:Debian package that brings it; the names are the same in Debian 12 and 13
LAB_COMMANDS='ip:iproute2 bridge:iproute2 ping:iputils-ping nft:nftables'
DEMO_COMMANDS="$LAB_COMMANDS iperf3:iperf3 ethtool:ethtool"

# PATH may lack the folders in which ip, nft and ethtool live.
PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

fail() { # message, remedy
  printf 'setup: %s; %s\n' "$1" "$2" >&2
  exit 1
}
report() { printf 'setup: %s\n' "$*" >&2; }

is_root() { [ "$(id -u)" = 0 ]; }

check_machine() {
  [ "$(uname -s)" = Linux ] || fail "this is $(uname -s), and flannelette runs on Linux only" \
    'use Debian 12 or 13, or try the simulated network in a browser: npm run playground:build'
  local get_node="install Node $NEED_NODE or newer from https://nodejs.org/en/download; on Debian 13: apt-get install nodejs npm"
  command -v node >/dev/null || fail 'no node in PATH' "$get_node"
  local found
  found=$(node -p process.versions.node)
  if [ "$(printf '%s\n%s\n' "$NEED_NODE" "$found" | sort -V | head -n 1)" != "$NEED_NODE" ]; then
    fail "Node $found is too old" "$get_node"
  fi
}

missing_packages() { # pairs… → the packages of those commands that are not there, once each
  local pair
  for pair in "$@"; do
    command -v "${pair%%:*}" >/dev/null || [[ $pair = /* && -e ${pair%%:*} ]] || printf '%s\n' "${pair##*:}"
  done | sort -u | paste -s -d ' '
}

# shellcheck disable=SC2086 — the lists are split on purpose
install_packages() { # wanted pairs, those of them that are required, the command that an administrator should use
  local packages remedy
  packages=$(missing_packages $1)
  [ -n "$packages" ] || return 0
  if ! command -v apt-get >/dev/null; then
    remedy="there is no apt-get, so install the equivalents of these Debian packages: $packages"
  elif ! is_root; then
    remedy="ask the administrator: $3 $packages"
  else
    report "installing Debian packages: $packages"
    bash src/build/debian-packages.sh $packages || report 'apt-get has failed'
    packages=$(missing_packages $1)
    [ -n "$packages" ] || return 0
    remedy='see the words of apt-get above; is there a network?'
  fi
  [ -z "$(missing_packages $2)" ] || fail "missing: $packages (Debian package names)" "$remedy"
  report "going on without some programs; $remedy"
}

modules_complete() { # what is installed is what the lock file names, and koffi loads its machine code
  node --input-type=commonjs -e '
    const want = JSON.parse(fs.readFileSync("package-lock.json")).packages
    const have = JSON.parse(fs.readFileSync("node_modules/.package-lock.json")).packages
    for (const [path, { version, optional }] of Object.entries(want)) {
      if (path !== "" && !optional && have[path]?.version !== version) process.exit(1)
    }
    require("koffi")
  ' 2>/dev/null
}

install_modules() {
  modules_complete && return 0
  report 'installing npm packages'
  # koffi's machine code is an optional dependency of koffi: never leave those out.
  npm ci --include=dev --include=optional --no-audit --no-fund --loglevel=error </dev/null >&2 ||
    fail 'npm ci failed' 'see its words above; is there a network?'
  modules_complete || fail "the npm packages do not work here (koffi, $(uname -m))" \
    'use an x86-64 or arm64 machine with glibc, and no omit=optional in the npm configuration'
}

install_dependencies() { # as for install_packages
  # One at a time in one tree: two runs started together must not install into each other's folders.
  exec 9<package.json
  flock 9
  install_packages "$@"
  install_modules
}

build() {
  node src/build/if-stale.mjs --announce </dev/null >&2 || fail 'the build failed' 'see the words of the compiler above'
}

[ "${BASH_SOURCE[0]}" = "$0" ] || return 0
check_machine
install_dependencies "$DEMO_COMMANDS" "$LAB_COMMANDS" 'apt-get install'
build
