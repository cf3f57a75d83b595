#!/usr/bin/env bash
# Builds each released commit from the history of this clone, once. test/support/setup.sh runs it, because the tests
# themselves have no network. The commits are those of releases.ts.
set -euo pipefail

BUILDS=/var/cache/flannelette-test/releases
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

commits=$(grep -oP "commit: '\K[0-9a-f]+" test/support/compat/releases.ts)
for commit in $commits; do
  [ ! -d "$BUILDS/$commit" ] || continue
  if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "setup: this clone lacks the commit $commit: the tests against that release are left out" >&2
    continue
  fi
  echo "setup: building the release $commit in $BUILDS" >&2
  mkdir -p "$BUILDS"
  # The folder gets its name last, so that an interrupted build does not count.
  work=$(mktemp -d "$BUILDS/.$commit-XXXXXX")
  trap 'rm -rf "$work"' EXIT
  git archive "$commit" | tar -x -C "$work"
  (cd "$work" && npm ci --include=dev --include=optional --ignore-scripts --no-audit --no-fund --loglevel=error &&
    npm run --silent build) </dev/null >&2
  chmod 755 "$work"
  mv -T "$work" "$BUILDS/$commit"
done
