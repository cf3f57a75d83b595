#!/bin/sh
# Runs flannelette with the Node runtime of its package, wherever the package is unpacked.
self=$(readlink -f "$0")
lib=${self%/bin/*}/lib/flannelette
exec "$lib/node" "$lib/dist/src/launcher.cjs" "$@"
