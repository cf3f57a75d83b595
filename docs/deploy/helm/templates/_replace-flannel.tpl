{{/*
For an upgrade of flannel's release to this chart. These templates ask the cluster, so they do nothing under `helm template`.
*/}}

{{/* Prints "true" if the installed DaemonSet is flannel's. */}}
{{- define "flannelette.replacesFlannel" }}
  {{- $daemonSet := lookup "apps/v1" "DaemonSet" .Release.Namespace "kube-flannel-ds" }}
  {{- range dig "spec" "template" "spec" "containers" list $daemonSet }}
    {{- if and (eq .name "kube-flannel") (not (has "flannelette" (.command | default list))) }}true{{ end }}
  {{- end }}
{{- end }}

{{/*
Fails if flannel runs with a container, a flag or a setting that the values do not keep. That happens when the values of the release are
not passed on, which one --set is enough for, or when the objects were edited by hand.
*/}}
{{- define "flannelette.refuseLosses" }}
  {{- if include "flannelette.replacesFlannel" .root }}
    {{- $values := .values }}
    {{- $losses := list }}

    {{- $pod := (lookup "apps/v1" "DaemonSet" .root.Release.Namespace "kube-flannel-ds").spec.template.spec }}
    {{- range concat ($pod.initContainers | default list) $pod.containers }}
      {{- if eq .name "kube-network-policies" }}
        {{- if not $values.netpol.enabled }}
          {{- $losses = append $losses "the container kube-network-policies, and so all network policies: set netpol.enabled=true" }}
        {{- end }}
      {{- else if eq .name "kube-flannel" }}
        {{- range concat (.command | default list | rest | default list) (.args | default list) }}
          {{- if not (or (has . (toStrings $values.args)) (regexMatch `^--(kube-subnet-mgr$|healthz-port=)` .)) }}
            {{- $losses = append $losses (printf "the argument %s: add it to flannel.args" .) }}
          {{- end }}
        {{- end }}
      {{- else if not (has .name (list "install-cni" "install-cni-plugin")) }}
        {{- $losses = append $losses (printf "the container %s: move it to another DaemonSet" .name) }}
      {{- end }}
    {{- end }}

    {{- $files := (lookup "v1" "ConfigMap" .root.Release.Namespace "kube-flannel-cfg").data | default dict }}
    {{- $running := dict }}
    {{- $wanted := dict }}
    {{- include "flannelette.flatten" (dict "config" (get $files "net-conf.json" | default "{}" | fromJson) "prefix" "" "into" $running) }}
    {{- include "flannelette.flatten" (dict "config" $values.network "prefix" "" "into" $wanted) }}
    {{- range $key, $setting := $running }}
      {{- if and $setting.value (ne (toJson $setting.value) (toJson (dig $key "value" "" $wanted))) }}
        {{- /* A backend is named, but no other value: it may be a key. */}}
        {{- $what := ternary (printf "the backend %v" $setting.value) $setting.name (eq $key "backend.type") }}
        {{- $losses = append $losses (printf "%s of net-conf.json: set it in the values" $what) }}
      {{- end }}
    {{- end }}
    {{- with get $files "cni-conf.json" }}
      {{- if and $values.cni.installConfig (ne (fromJson . | toJson) (toJson $values.cni.config)) }}
        {{- $losses = append $losses "its cni-conf.json: set it as flannel.cniConf" }}
      {{- end }}
    {{- end }}

    {{- if $losses }}
      {{- $advice := `Pass on the values of the release, as in "Replace flannel" of docs/kubernetes.md. To drop a setting, remove it from flannel first.` }}
      {{- fail (printf "flannel runs with settings that this upgrade would lose:\n  %s\n%s" (join "\n  " $losses) $advice) }}
    {{- end }}
  {{- end }}
{{- end }}

{{/* Puts each setting of a network config into `into`, under its full name in lower case, because flannel ignores the case. */}}
{{- define "flannelette.flatten" }}
  {{- range $key, $value := .config }}
    {{- $name := print $.prefix $key }}
    {{- if kindIs "map" $value }}
      {{- include "flannelette.flatten" (dict "config" $value "prefix" (print $name ".") "into" $.into) }}
    {{- else }}
      {{- $_ := set $.into (lower $name) (dict "name" $name "value" $value) }}
    {{- end }}
  {{- end }}
{{- end }}

{{/*
Helm deletes flannel's role at once, but a flanneld that restarts before its node's turn must still read its pod. The first
upgrade after the end of the rollout removes this rule.
*/}}
{{- define "flannelette.flanneldRule" }}
  {{- $rule := dict "apiGroups" (list "") "resources" (list "pods") "verbs" (list "get") }}
  {{- $rules := (lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" "flannelette").rules | default list }}
  {{- $status := (lookup "apps/v1" "DaemonSet" .Release.Namespace "kube-flannel-ds").status | default dict }}
  {{- $isRollingOut := lt (int $status.updatedNumberScheduled) (int $status.desiredNumberScheduled) }}
  {{- if or (include "flannelette.replacesFlannel" .) (and (has $rule $rules) $isRollingOut) }}
    {{- toYaml (list $rule) }}
  {{- end }}
{{- end }}
