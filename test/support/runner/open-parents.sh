#!/usr/bin/env bash
# Lets every user reach the given paths, in a mount namespace of the caller's own. Some tests run the build as an ordinary
# user, and a clone or a Node often lies in /root, which only root may enter. No file or mode of the machine changes.
#
#   open-parents.sh PATH…
set -euo pipefail
shopt -s dotglob nullglob

# Covers the folder with one that all may enter, and that has the same entries.
open_folder() { # folder
  local original entry copy
  original=$(mktemp -d /run/closed.XXXXXX)
  mount --rbind "$1" "$original"
  mount -t tmpfs -o mode=755 tmpfs "$1"
  for entry in "$original"/*; do
    copy=$1/${entry##*/}
    if [ -L "$entry" ]; then
      cp --no-dereference "$entry" "$copy"
      continue
    fi
    if [ -d "$entry" ]; then mkdir "$copy"; else touch "$copy"; fi
    mount --rbind "$entry" "$copy"
  done
}

for path in "$@"; do
  folder=$(dirname "$(realpath "$path")")
  while [ "$folder" != / ]; do
    [[ $(stat --format=%a "$folder") == *[1357] ]] || open_folder "$folder"
    folder=$(dirname "$folder")
  done
done
