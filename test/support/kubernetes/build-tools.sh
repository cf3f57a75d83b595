#!/usr/bin/env bash
# Builds the programs of `npm run test:k8s` from their Go modules, once: kube-apiserver, kubectl and helm. The first time
# takes about ten minutes on two cores. Without Go nothing is built, and the tests are skipped with that reason.
set -euo pipefail

KUBERNETES=34.2
HELM=3.19.0
# test/support/kubernetes/real-server.ts has the same path.
TOOLS=/var/cache/flannelette-test/kubernetes

wanted="Kubernetes 1.$KUBERNETES, helm $HELM"
[ "$(cat "$TOOLS/versions" 2>/dev/null)" != "$wanted" ] || exit 0
if ! command -v go >/dev/null; then
  echo 'setup: no go: the tests with a real API server are left out' >&2
  exit 0
fi
echo "setup: building $wanted into $TOOLS" >&2
mkdir -p "$TOOLS"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export GOFLAGS=-mod=mod
go mod init tools 2>/dev/null
# The module names its staging modules with the version v0.0.0; the releases of the same Kubernetes stand in for them.
definition=$(go list -m -f '{{.GoMod}}' "k8s.io/kubernetes@v1.$KUBERNETES")
for module in $(awk '$1 ~ /^k8s.io\// && $2 == "v0.0.0" { print $1 }' "$definition"); do
  go mod edit -replace "$module=$module@v0.$KUBERNETES"
done
go mod edit -require "k8s.io/kubernetes@v1.$KUBERNETES"
go build -ldflags "-s -w -X k8s.io/component-base/version.gitVersion=v1.$KUBERNETES" -o "$TOOLS/" k8s.io/kubernetes/cmd/{kube-apiserver,kubectl}
GOFLAGS='' GOBIN=$TOOLS go install -ldflags '-s -w' "helm.sh/helm/v3/cmd/helm@v$HELM"
echo "$wanted" >"$TOOLS/versions"
