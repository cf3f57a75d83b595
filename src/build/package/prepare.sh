#!/bin/sh
# npm's `prepare`, the only script that it runs on a package from a git URL: builds a tree that has no build.
set -eu
[ ! -e dist/web/playground/app.js ] || [ ! -e docs/deploy/flannelette-unit ] || exit 0
if [ ! -e node_modules/typescript ]; then
  # With --omit=dev nothing can be built.
  [ "${npm_config_global:-}" = true ] || [ "${npm_config_location:-}" = global ] || exit 0
  # An older npm hands -g on to the installation in its temporary clone. That clone then gets no packages, and
  # without --install-links it becomes the target of the global link. The environment lacks a setting that has its
  # default, and in npm 9.2 that is true.
  if [ -n "${_PACOTE_NO_PREPARE_:-}" ] && [ "$(npm config get install-links)" != true ]; then
    echo 'flannelette: npm would link a temporary clone; add a flag: npm install -g --install-links URL' >&2
    exit 1
  fi
  npm ci --global=false --location=project --include=dev --include=optional --ignore-scripts --no-audit --no-fund
fi
node src/build/if-stale.mjs
