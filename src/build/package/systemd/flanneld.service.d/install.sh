#!/bin/sh
# Installs flannelette.conf for a unit of flanneld, with the flags of that unit's own command. It restarts nothing.
#
#   sh install.sh [UNIT]      default: flanneld
set -eu

unit=${1:-flanneld}
unit=${unit%.service}.service
template=$(dirname "$0")/flannelette.conf
target=/etc/systemd/system/$unit.d/flannelette.conf

fail() {
  printf 'install.sh: %s\n' "$1" >&2
  exit 1
}

# Prints the last ExecStart= of the unit and its drop-ins, with its continuation lines joined.
start_command() {
  systemctl cat "$unit" | awk '
    { sub(/^[ \t]+/, ""); sub(/[ \t\r]+$/, "") }
    /^[#;]/ { next }
    sub(/[ \t]*\\$/, " ") { line = line $0; next }
    { line = line $0; if (sub(/^ExecStart[ \t]*=[ \t]*/, "", line)) command = line; line = "" }
    END { print command }'
}

is_flanneld() { # program
  [ "${1##*/}" = flanneld ] && [ "$(head -c 2 "$1")" != '#!' ]
}

# The wrapper of CentOS and Fedora adds two flags, which flannelette.conf sets from the same variables.
is_stock_wrapper() { # program
  # shellcheck disable=SC2016 # the variables are those of the wrapper
  flags='-etcd-endpoints=${FLANNEL_ETCD_ENDPOINTS:-${FLANNEL_ETCD}}-etcd-prefix=${FLANNEL_ETCD_PREFIX:-${FLANNEL_ETCD_KEY}}$@'
  grep -Iv '^ *#' "$1" | tr -d ' \t\n"\\' | sed 's|^exec[[:alnum:]/._-]*flanneld||' | grep -qxF -e "$flags"
}

# The arguments stay as they are written, so systemd still expands their variables at each start.
drop_in() { # arguments, whether the wrapper's variables count
  ARGUMENTS=$1 awk -v wrapped="$2" '
    /^Exec/ && sub(/\$FLANNEL_OPTIONS$/, "") {
      if (wrapped == "no") sub(/=.* flannelette run /, "=/usr/bin/env flannelette run ")
      $0 = $0 ENVIRON["ARGUMENTS"]
    }
    { print }' "$template"
}

case $#:$unit in [01]:[!-]*) ;; *) fail 'usage: sh install.sh [UNIT]' ;; esac
[ "$(id -u)" = 0 ] || fail "cannot write $target; run this as root"
[ ! -e "$target" ] || fail "$target exists; to write it again, remove it first"
systemctl daemon-reload
command=$(start_command)
[ -n "$command" ] || fail "found no command of $unit; give the name of flanneld's unit as the argument"
first_word=${command%%[[:blank:]]*}
arguments=${command#"$first_word"}
arguments=${arguments#[[:blank:]]}
program=$(command -v "${first_word#-}") || fail "$unit starts $first_word, which is missing; correct its ExecStart="

if is_flanneld "$program"; then
  text=$(drop_in "$arguments" no)
elif is_stock_wrapper "$program"; then
  text=$(drop_in "$arguments" yes)
else
  fail "$unit starts flanneld through $program, whose settings would be lost. Nothing was changed.
Let ExecStart= start flanneld itself, with the flags that \`pgrep -a flanneld\` shows and its FLANNELD_* variables, and repeat this."
fi

mkdir -p "${target%/*}"
printf '%s\n' "$text" >"$target"
systemctl daemon-reload
if [ "$(start_command)" = "$command" ]; then
  rm "$target"
  systemctl daemon-reload
  fail "another drop-in of $unit overrides ExecStart=. Nothing was changed.
Find it with \`systemctl cat $unit\`, give it a name that sorts before flannelette.conf, such as 10-local.conf, and repeat this."
fi
printf 'wrote %s\nfrom its next start, %s runs: flannelette run %s\n' "$target" "$unit" "$arguments"
