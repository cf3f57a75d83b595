#!/usr/bin/env bash
# A hook of mmdebstrap for a root of another architecture, whose packages this machine can extract but not configure. Enters
# them into dpkg's database with their own control data, so that the board's dpkg checks dependencies against what is there.
#
#   register-packages.sh ROOT
set -euo pipefail

database=$1/var/lib/dpkg
mkdir -p "$database"/{info,updates}
for archive in "$1"/var/cache/apt/archives/*.deb; do
  dpkg-deb --field "$archive"
  printf 'Status: install ok installed\n\n'
  # dpkg warns of each package without a list of files.
  touch "$database/info/$(dpkg-deb --field "$archive" Package).list"
done >"$database/status"
