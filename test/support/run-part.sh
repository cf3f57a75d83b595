#!/usr/bin/env bash
# `npm run test:part -- NAME [ARGUMENT…]`: installs only what one group of tests needs, and runs that group.
set -euo pipefail

part=${1:-}
setup=$part
runner=test/support/run-tests.mjs
case $part in
  unit) selection=(--tier unit) ;;
  uml) selection=(--project guests) ;;
  k8s | cluster | compat) selection=(--project "$part") ;;
  package) selection=(--project long test/long/package) ;;
  fuzz)
    setup=test
    selection=(--tier fuzz)
    ;;
  soak)
    setup=test
    runner=test/support/soak/run-soak.mjs
    selection=()
    ;;
  samples)
    setup=test
    selection=(--project long test/long/trace/trace-pages.long.test.ts test/long/trace/readme-samples.long.test.ts)
    export UPDATE_SNAPSHOT=all
    ;;
  *)
    echo 'usage: npm run test:part -- unit|uml|k8s|cluster|compat|package|fuzz|soak|samples [ARGUMENT…]' >&2
    exit 2
    ;;
esac
shift
bash test/support/setup.sh "$setup"
exec node "$runner" "${selection[@]}" "$@"
