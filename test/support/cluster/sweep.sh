#!/usr/bin/env bash
# Removes the cgroups and the folder of every test cluster whose process has ended or has released it (workspace.ts).
# Nothing else of a cluster outlives its processes. run-tests.mjs calls this after a run, also after one that it killed.
# The argument is the number of seconds to wait for the end of an owner; the default is 0.
set -euo pipefail
shopt -s nullglob

CLUSTERS=/var/cache/flannelette-test/clusters
CGROUPS=/run/cgroup
[ -d "$CGROUPS" ] || CGROUPS=/sys/fs/cgroup

remove_cgroup() { # path
  # The kernel refuses while a killed process is still ending.
  for _ in {1..600}; do
    if [ ! -d "$1" ] || find "$1" -depth -type d -delete 2>/dev/null; then return 0; fi
    sleep 0.1
  done
  echo "sweep: cannot remove the cgroup $1, in which a process still runs" >&2
  return 1
}

[ -d "$CLUSTERS" ] && [ -w "$CLUSTERS" ] || exit 0
exec 8<"$CLUSTERS"
flock 8
for folder in "$CLUSTERS"/*; do
  flock --wait "${1:-0}" "$folder" true || continue
  if [ -e "$folder/cgroups" ]; then
    while read -r cgroup; do remove_cgroup "$CGROUPS/$cgroup"; done <"$folder/cgroups"
  fi
  rm -rf --one-file-system "$folder"
done
