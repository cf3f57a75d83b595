#!/usr/bin/env bash
# Unpacks the etcd of Debian 12 (3.4) and of Debian 13 (3.5) into the test cache, for etcd-versions.ts. Nothing is installed.
set -euo pipefail

CACHE=/var/cache/flannelette-test

unpack() ( # minor version, suite
  target=$CACHE/etcd-$1
  [ ! -d "$target" ] || exit 0
  printf 'setup: unpacking the etcd of Debian %s into %s\n' "$2" "$target" >&2
  mkdir -p "$CACHE"
  work=$(mktemp -d "$target.XXXXXX")
  trap 'rm -rf --one-file-system "$work"' EXIT
  chmod 755 "$work"
  unshare --mount mmdebstrap --quiet --variant=extract --include=etcd-server,etcd-client "$2" "$work/tree"
  mkdir -m 755 "$work/bin"
  mv "$work"/tree/usr/bin/etcd* "$work/bin"
  "$work/bin/etcdctl" version | grep -F "etcdctl version: $1." >/dev/null
  # Another run may have been faster.
  mv -T "$work/bin" "$target" || [ -d "$target" ]
)

unpack 3.4 bookworm
unpack 3.5 trixie
