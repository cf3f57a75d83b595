#!/usr/bin/env bash
# Builds the releases of releases.ts from the history of this clone, once. test/support/setup.sh runs it, because the tests
# themselves have no network. A release with the version of this tree is built only with `--all`.
set -euo pipefail

BUILDS=/var/cache/flannelette-test/releases
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

build_release() ( # version commit
  build=$BUILDS/${2:0:8}
  [ ! -d "$build" ] || exit 0
  if ! git cat-file -e "$2^{commit}" 2>/dev/null; then
    echo "setup: this clone lacks the release $1, so its tests are left out; run: git fetch --depth 1 origin $2" >&2
    exit 0
  fi
  echo "setup: building the release $1 in $build" >&2
  mkdir -p "$BUILDS"
  # The folder gets its name last, so that an interrupted build does not count.
  work=$(mktemp -d "$BUILDS/.$2-XXXXXX")
  trap 'rm -rf "$work"' EXIT
  git archive "$2" | tar -x -C "$work"
  (cd "$work" && npm ci --include=dev --include=optional --ignore-scripts --no-audit --no-fund --loglevel=error &&
    npm run --silent build) </dev/null >&2
  chmod 755 "$work"
  mv -T "$work" "$build"
)

own_version=$(grep -m 1 -oP '"version": "\K[^"]+' package.json)
sed -n "s/.*version: '\(.*\)', commit: '\([0-9a-f]*\)'.*/\1 \2/p" test/support/compat/releases.ts | uniq |
  while read -r version commit; do
    if [ "$version" != "$own_version" ] || [ "${1:-}" = --all ]; then build_release "$version" "$commit"; fi
  done
