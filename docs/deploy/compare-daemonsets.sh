#!/bin/sh
# Names what flannel's DaemonSet has and its replacement lacks: containers, flags, variables and paths of the host. It changes
# nothing. The exit code is 1 if something would be lost, and 2 if a file cannot be read.
#
#   sh compare-daemonsets.sh flannel-daemonset.yaml kubernetes/daemonset.yaml [netpol.yaml]
#
# The third file has the chart's DaemonSet for network policies, which replaces flannel's container kube-network-policies.
set -eu

# One line for each setting. The daemon's container is the one named kube-flannel, or else the first.
# shellcheck disable=SC2016 # the variables are those of the template
TEMPLATE='
{{with .spec.template.spec}}
  the service account {{.serviceAccountName}}
  {{range .initContainers}}the init container {{.name}}
  {{end}}
  {{$daemon := (index .containers 0).name}}
  {{range .containers}}{{if eq .name "kube-flannel"}}{{$daemon = .name}}{{end}}{{end}}
  {{range .containers}}
    {{if or (ne .name $daemon) (eq .name "kube-network-policies")}}the container {{.name}}{{end}}
    {{if eq .name $daemon}}
      {{range $index, $word := .command}}{{if $index}}the argument {{$word}}{{end}}
      {{end}}
      {{range .args}}the argument {{.}}
      {{end}}
      {{range .env}}the variable {{.name}}
      {{end}}
      {{range .envFrom}}the variables of {{with .secretRef}}{{.name}}{{end}}{{with .configMapRef}}{{.name}}{{end}}
      {{end}}
    {{end}}
  {{end}}
  {{range .volumes}}
    {{with .hostPath}}the host path {{.path}}{{end}}
    {{with .configMap}}the ConfigMap {{.name}}{{end}}
    {{with .secret}}the Secret {{.secretName}}{{end}}
  {{end}}
{{end}}'

# Settings in which the two may differ without a loss.
HARMLESS='^the init container install-cni-plugin$
^the argument (run|--supervise|--ready-file=.*|--healthz-port=.*)$
^the variable (NODE_NAME|EVENT_QUEUE_DEPTH|CONT_WHEN_CACHE_NOT_READY)$
^the host path (/run/wireguard|/run/xtables.lock|/var/lib/flannelette|/var/lib/cni/networks|/dev/net/tun|/lib/modules)$'

settings() { # file
  text=$(kubectl patch --local --filename "$1" --type merge --patch '{}' --output go-template --template "$TEMPLATE") || exit 2
  printf '%s\n' "$text" | sed -e 's/^ *//' -e '/^$/d' | grep -Ev "$HARMLESS" || {
    echo "$1 holds no DaemonSet" >&2
    exit 2
  }
}

only_in() { # settings, other settings
  printf '%s\n' "$1" | grep -vxF -e "$2" || true
}

POLICIES='the container kube-network-policies'
has_policies() { printf '%s\n' "$1" | grep -qxF "$POLICIES"; }

if [ $# -ne 2 ] && [ $# -ne 3 ]; then
  echo 'usage: sh compare-daemonsets.sh FLANNEL_FILE NEW_FILE [POLICY_FILE]' >&2
  exit 2
fi
old=$(settings "$1")
new=$(settings "$2")
apart=''
[ $# -eq 2 ] || apart=$(settings "$3")
advice='kube-network-policies needs a DaemonSet of its own; see "Network policies" in docs/kubernetes.md.'
if has_policies "$new"; then
  echo 'LOST: all network policies, when the second pod of a node starts beside the first.'
  echo "$advice"
  exit 1
fi
only_in "$new" "$old" | sed 's/^/new: /'
lost=$(only_in "$old" "$new")
if has_policies "$apart"; then lost=$(only_in "$lost" "$POLICIES"); fi
if [ -n "$lost" ]; then
  printf '%s\n' "$lost" | sed 's/^/LOST: /'
  echo "Add these to $2."
  if has_policies "$lost"; then echo "But $advice"; fi
  exit 1
fi
echo 'nothing is lost'
