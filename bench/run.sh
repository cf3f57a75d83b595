#!/usr/bin/env bash
# `npm run bench`: installs what the chosen measures need, and runs `flannelette bench` with the arguments. Without apt-get,
# or if that fails, the command names the programs that it lacks.
set -euo pipefail

bash test/support/setup.sh unit
# Nothing is installed for a command line that asks for help, or that the command refuses.
packages=$(node dist/bench/packages/main.js "$@") || exec node dist/src/main.js bench "$@"
bash test/support/setup.sh lab
if [ -n "$packages" ] && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
  echo "setup: installing Debian packages: $packages" >&2
  # shellcheck disable=SC2086 — the list is split on purpose
  bash src/build/debian-packages.sh $packages || echo 'setup: apt-get has failed' >&2
fi
exec node dist/src/main.js bench "$@"
