{{/*
Fills the dict `into` with the values that count: the given ones, defaults for those that are missing, and what flannel's
values set. The other templates read nothing else. It adds three keys:

  network       the network config
  surges        true if a new pod starts beside the old one
  unknownKeys   given keys that have no effect

Fails with all problems at once.
*/}}
{{- define "flannelette.values" }}
  {{- $values := .into }}
  {{- range $key, $value := deepCopy .root.Values }}
    {{- $_ := set $values $key $value }}
  {{- end }}
  {{- $defaults := .root.Files.Get "defaults.yaml" | fromYaml }}
  {{- $rules := .root.Files.Get "flannel-values.yaml" | fromYaml }}
  {{- $state := dict "values" $values "defaults" $defaults "rules" $rules "given" dict "problems" dict }}

  {{- /* Other keys may hold YAML anchors, or belong to a parent chart. NOTES.txt names them. */}}
  {{- $unknownKeys := list }}
  {{- range $key, $_ := omit $values "flannel" "global" }}
    {{- if not (hasKey $defaults $key) }}
      {{- $unknownKeys = append $unknownKeys $key }}
    {{- end }}
  {{- end }}

  {{- include "flannelette.collectFlannelValues" $state }}
  {{- include "flannelette.failOnProblems" $state.problems }}
  {{- include "flannelette.fillDefaults" $state }}
  {{- include "flannelette.applyFlannelValues" $state }}

  {{- $isRolling := eq $values.updateStrategy "RollingUpdate" }}
  {{- $_ := set $values "surges" (and $isRolling (not (has (toString $values.maxSurge) (list "0" "0%")))) }}
  {{- $_ := set $values "unknownKeys" $unknownKeys }}
  {{- include "flannelette.setNetwork" $values }}
  {{- include "flannelette.checkValues" $state }}
  {{- include "flannelette.failOnProblems" $state.problems }}
{{- end }}

{{/* Takes a dict from the name of a value to what is wrong with it. */}}
{{- define "flannelette.failOnProblems" }}
  {{- $lines := list }}
  {{- range $name, $problem := . }}
    {{- $lines = append $lines (printf "  %s: %s" $name $problem) }}
  {{- end }}
  {{- if $lines }}
    {{- fail (printf "the chart refuses these values:\n%s" (join "\n" $lines)) }}
  {{- end }}
{{- end }}

{{/*
Helm removes a key that is set to null. So a missing key is either newer than the reused values, and gets its default, or the
operator has emptied it. The second holds for the keys in $emptiable if the values come from any version of this chart.
*/}}
{{- define "flannelette.fillDefaults" }}
  {{- $values := .values }}
  {{- $emptiable := list "podCidr" }}
  {{- if and (hasKey $values "image") (hasKey $values "cni") (hasKey $values "healthzPort") }}
    {{- $emptiable = list "podCidr" "backend" "args" "resources" "nodeSelector" "tolerations" "cni.installPlugin" }}
  {{- end }}
  {{- include "flannelette.fillGroup" (dict "values" $values "defaults" .defaults "prefix" "" "emptiable" $emptiable) }}
{{- end }}

{{- define "flannelette.fillGroup" }}
  {{- range $key, $default := .defaults }}
    {{- $name := print $.prefix $key }}
    {{- $value := index $.values $key }}
    {{- if kindIs "invalid" $value }}
      {{- if not (has $name $.emptiable) }}
        {{- $_ := set $.values $key (deepCopy $default) }}
      {{- end }}
    {{- else if has $name (list "image" "cni" "multicast" "netpol" "netpol.image") }}
      {{- if not (kindIs "map" $value) }}
        {{- include "flannelette.failOnProblems" (dict $name (print "must have keys: " (keys $default | sortAlpha | join ", "))) }}
      {{- end }}
      {{- include "flannelette.fillGroup" (dict "values" $value "defaults" $default "prefix" (print $name ".") "emptiable" $.emptiable) }}
    {{- else if and (eq $name "backend") (not (kindIs "map" $value)) }}
      {{- include "flannelette.failOnProblems" (dict $name "must have keys, as in backend.Type=wireguard") }}
    {{- end }}
  {{- end }}
{{- end }}

{{- define "flannelette.setNetwork" }}
  {{- $network := dict "Backend" .backend }}
  {{- if .podCidr }}
    {{- $_ := set $network "Network" .podCidr }}
  {{- else }}
    {{- $_ := set $network "EnableIPv4" false }}
  {{- end }}
  {{- if .podCidrv6 }}
    {{- $_ := merge $network (dict "EnableIPv6" true "IPv6Network" .podCidrv6) }}
  {{- end }}
  {{- if .enableNFTables }}
    {{- $_ := set $network "EnableNFTables" true }}
  {{- end }}
  {{- if toString .allowFrom }}
    {{- $_ := set $network "AllowFrom" .allowFrom }}
  {{- end }}
  {{- if .endEncryption }}
    {{- $_ := set $network "EndEncryption" .endEncryption }}
  {{- end }}
  {{- $_ := set . "network" $network }}
{{- end }}

{{/* Finds values that contradict each other, and spellings of k3s that no daemon accepts. */}}
{{- define "flannelette.checkValues" }}
  {{- $values := .values }}
  {{- if not (or $values.podCidr $values.podCidrv6) }}
    {{- $_ := set .problems "podCidr" "podCidr and podCidrv6 are both empty; set one to --cluster-cidr of kube-controller-manager" }}
  {{- end }}
  {{- range $name, $example := dict "podCidr" "10.42.0.0/16" "podCidrv6" "fd00:42::/56" }}
    {{- $given := index $values $name | default "" | toString }}
    {{- if contains "," $given }}
      {{- $_ := set $.problems $name "takes one range; set podCidr to the IPv4 range and podCidrv6 to the IPv6 range" }}
    {{- else if and $given (not (contains "/" $given)) }}
      {{- $_ := set $.problems $name (print "needs a prefix length, as in " $example) }}
    {{- end }}
  {{- end }}
  {{- if eq (get ($values.backend | default dict) "Type" | toString) "wireguard-native" }}
    {{- $_ := set .problems "backend.Type" "wireguard-native is the name in k3s; set backend.Type=wireguard and backend.PersistentKeepaliveInterval=25" }}
  {{- end }}
  {{- $backendType := get ($values.backend | default dict) "Type" | toString }}
  {{- if not (kindIs "bool" $values.multicast.enabled) }}
    {{- $_ := set .problems "multicast.enabled" "must be true or false" }}
  {{- else if and $values.multicast.enabled (not $values.podCidr) }}
    {{- $_ := set .problems "multicast.enabled" "the relay carries only IPv4; set podCidr" }}
  {{- else if and $values.multicast.enabled (has $backendType (list "host-gw" "alloc" "aws-vpc" "gce")) }}
    {{- $_ := set .problems "multicast.enabled" "the relay needs a tunnel; use the backend vxlan, udp or wireguard; vxlan with DirectRouting replaces host-gw" }}
  {{- else if and $values.multicast.enabled $values.netpol.enabled (not $values.multicast.bypassPolicies) }}
    {{- $_ := set .problems "multicast.enabled" "multicast from other nodes bypasses the ingress policies of netpol; to accept that, set multicast.bypassPolicies=true" }}
  {{- end }}
  {{- if not (kindIs "bool" $values.multicast.bypassPolicies) }}
    {{- $_ := set .problems "multicast.bypassPolicies" "must be true or false" }}
  {{- end }}
  {{- if and $values.namedHealthzPort (not $values.healthzPort) }}
    {{- $_ := set .problems "namedHealthzPort" "there is no port to name; set healthzPort" }}
  {{- else if and $values.namedHealthzPort $values.surges }}
    {{- $_ := set .problems "namedHealthzPort" "a declared port keeps the second pod of an update off the node; also set maxSurge=0" }}
  {{- end }}
{{- end }}
