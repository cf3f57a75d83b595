#!/usr/bin/env bash
# Warns if a Node runtime gets no more security fixes. Arguments: the runtime, and the day as YYYY-MM-DD.
set -euo pipefail

# A runtime for another platform cannot be run, but it has the URL of its own release.
major=$(LC_ALL=C grep -aoE -m1 '/download/release/v[0-9]+' "$1" | sed -n '1s/.*v//p') || true

# The last days are those of schedule.json in the repository nodejs/Release.
case $major in
  20) last_day=2026-04-30 ;;
  22) last_day=2027-04-30 ;;
  24) last_day=2028-04-30 ;;
  26) last_day=2029-04-30 ;;
  *) last_day='' ;;
esac

if [ -z "$last_day" ]; then
  problem='belongs to no known LTS line of Node'
elif [[ $2 > $last_day ]]; then
  problem="is Node $major, whose security fixes ended on $last_day"
else
  exit 0
fi
printf 'dist: warning: the packages carry %s, which %s; %s\n' "$1" "$problem" \
  'for a release, unpack Node 24 for Linux from nodejs.org, and add: -- --node PATH/bin/node' >&2
