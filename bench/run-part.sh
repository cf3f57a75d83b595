#!/usr/bin/env bash
# `npm run bench:part -- NAME [ARGUMENT…]`: installs what the program in the folder NAME needs, and runs it.
set -euo pipefail

part=${1:-}
setup=test
packages=()
case $part in
  card | engine | footprint | micro | names | store) ;;
  access | additions) setup=bench ;;
  cluster) setup=cluster ;;
  scale) setup=k8s ;;
  width) packages=(containernetworking-plugins) ;;
  guard) packages=(valgrind) ;;
  hub) packages=(iperf3) ;;
  multicast) packages=(iperf) ;;
  trace) packages=(nginx-light wrk iperf3 tcpdump tshark time) ;;
  *)
    echo 'usage: npm run bench:part -- NAME [ARGUMENT…]' >&2
    echo 'NAME is access, additions, card, cluster, engine, footprint, guard, hub, micro, multicast, names, scale, store, trace or width.' >&2
    exit 2
    ;;
esac
shift
if [ "$part ${1:-}" = 'footprint --hosts' ]; then
  bash test/support/setup.sh package
  [ -z "${2:-}" ] || export FLANNELETTE_TEST_BUILD=$(realpath "$2")
  exec node test/support/run-tests.mjs --project footprint --verbose
fi
bash test/support/setup.sh "$setup"
[ "${#packages[@]}" = 0 ] || bash src/build/debian-packages.sh "${packages[@]}"
[ "$part" != width ] || bash test/support/compat/build-release.sh --all
exec node "dist/bench/$part/main.js" "$@"
