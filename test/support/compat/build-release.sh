#!/usr/bin/env bash
# Builds the last release from the history of this clone, once. test/support/setup.sh runs it, because the tests themselves
# have no network.
set -euo pipefail

BUILDS=/var/cache/flannelette-test/releases
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

commit=$(grep -oP "commit: '\K[0-9a-f]+" test/support/compat/releases.ts)
build=$BUILDS/${commit:0:8}
[ ! -d "$build" ] || exit 0
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
  echo "setup: this clone lacks the last release, so its tests are left out; run: git fetch --depth 1 origin $commit" >&2
  exit 0
fi
echo "setup: building the last release in $build" >&2
mkdir -p "$BUILDS"
# The folder gets its name last, so that an interrupted build does not count.
work=$(mktemp -d "$BUILDS/.$commit-XXXXXX")
trap 'rm -rf "$work"' EXIT
git archive "$commit" | tar -x -C "$work"
(cd "$work" && npm ci --include=dev --include=optional --ignore-scripts --no-audit --no-fund --loglevel=error &&
  npm run --silent build) </dev/null >&2
chmod 755 "$work"
mv -T "$work" "$build"
