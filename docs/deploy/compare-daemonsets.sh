#!/bin/sh
# Names what flannel's DaemonSet has and its replacement lacks: containers, flags, variables and paths of the host. It changes
# nothing. The exit code is 1 if something would be lost, and 2 if a file cannot be read.
#
#   sh compare-daemonsets.sh flannel-daemonset.yaml kubernetes/daemonset.yaml
set -eu

# One line for each setting. kube-network-policies needs the chart's liveness probe to survive an update with two pods on a node.
# The daemon's container is the one named kube-flannel, or else the first.
# shellcheck disable=SC2016 # the variables are those of the template
TEMPLATE='
{{with .spec.template.spec}}
  the service account {{.serviceAccountName}}
  {{range .initContainers}}the init container {{.name}}
  {{end}}
  {{$daemon := (index .containers 0).name}}
  {{range .containers}}{{if eq .name "kube-flannel"}}{{$daemon = .name}}{{end}}{{end}}
  {{range .containers}}
    {{if ne .name $daemon}}the container {{.name}}{{end}}
    {{if eq .name "kube-network-policies"}}{{if not .livenessProbe}}unprobed{{end}}{{end}}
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
  printf '%s\n' "$1" | grep -vxF -e "$2" -e unprobed || true
}

if [ $# -ne 2 ]; then
  echo 'usage: sh compare-daemonsets.sh FLANNEL_FILE NEW_FILE' >&2
  exit 2
fi
old=$(settings "$1")
new=$(settings "$2")
only_in "$new" "$old" | sed 's/^/new: /'
lost=$(only_in "$old" "$new")
if [ -n "$lost" ]; then
  printf '%s\n' "$lost" | sed 's/^/LOST: /'
  echo "Add these to $2. Take a DaemonSet with kube-network-policies from the chart, with netpol.enabled=true."
  exit 1
fi
if printf '%s\n' "$new" | grep -qx unprobed; then
  echo 'LOST: all network policies, when the second pod of a node starts beside the first.'
  echo 'Take the DaemonSet from the chart, with netpol.enabled=true.'
  exit 1
fi
echo 'nothing is lost'
