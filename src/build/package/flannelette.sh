#!/bin/sh
# Runs flannelette with the Node runtime of its package, wherever the package is unpacked. A package without one uses the host's.
self=$0
[ ! -L "$self" ] || self=$(readlink -f "$self")
case $self in */*) ;; *) self=./$self ;; esac
lib=$(CDPATH='' cd -P -- "${self%/*}/../lib/flannelette" && pwd -P) || exit 1
node=$lib/node
# `install` has found Node where a service finds it, which need not be in the PATH of this caller.
[ -e "$node" ] || node=$(PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin && command -v node) || {
  echo 'flannelette: this package has no Node, and none is in PATH; install the package nodejs, version 20.19 or newer' >&2
  exit 127
}
exec "$node" "$lib/dist/src/launcher.cjs" "$@"
