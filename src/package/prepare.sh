#!/bin/sh
# npm's `prepare`, the only script that it runs on a package from a git URL: builds a tree that has no build.
set -eu
[ ! -e dist/web/playground/app.js ] || exit 0
if [ ! -e node_modules/typescript ]; then
  # A clone that is installed without the packages of development is built by other means.
  [ "${npm_config_global:-}" = true ] || [ "${npm_config_location:-}" = global ] || exit 0
  # `npm install -g` hands its flag on to the installation in its temporary clone, which then gets no packages.
  npm ci --global=false --location=project --include=dev --include=optional --ignore-scripts --no-audit --no-fund
fi
npm run --silent build
