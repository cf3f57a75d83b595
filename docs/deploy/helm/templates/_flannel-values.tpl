{{/*
Gives each value of flannel's chart its effect, or refuses it by name, as flannel-values.yaml says. The templates here share
the `state` of "flannelette.values": they read its `rules`, and write its `given`, `values` and `problems`.
*/}}

{{/* Puts flannel's values into `given` under their full names, each converted to its kind. */}}
{{- define "flannelette.collectFlannelValues" }}
  {{- range $key, $value := .values }}
    {{- if has $key (list "flannel" "netpol") }}
      {{- include "flannelette.collect" (dict "state" $ "name" $key "value" $value) }}
    {{- else if regexMatch `(?i)^(flannel|netpol)(\.|$)` $key }}
      {{- $_ := set $.problems $key "is not a value; write flannel and netpol in lower case, with their keys nested below them" }}
    {{- end }}
  {{- end }}
  {{- /* The other keys of `global` belong to a parent chart. */}}
  {{- range $key, $_ := .values.global }}
    {{- if and (regexMatch `(?i)^imagePullSecrets?$` $key) (ne $key "imagePullSecrets") }}
      {{- $_ := set $.problems (print "global." $key) "is not a value; write global.imagePullSecrets" }}
    {{- end }}
  {{- end }}
{{- end }}

{{- define "flannelette.collect" }}
  {{- $state := .state }}
  {{- $rule := get $state.rules .name | default dict }}
  {{- $children := include "flannelette.childrenInTable" . }}
  {{- if $rule.refused }}
    {{- include "flannelette.refuseAll" (dict "state" $state "name" .name "value" .value "why" $rule.refused) }}
  {{- else if $rule }}
    {{- include "flannelette.convert" (dict "state" $state "name" .name "value" .value "rule" $rule) }}
  {{- else if not $children }}
    {{- $parent := regexReplaceAll `\.[^.]*$` .name "" }}
    {{- $known := include "flannelette.childrenInTable" (dict "state" $state "name" $parent) }}
    {{- $_ := set $state.problems .name (printf "is not a value of flannel's chart; %s has the keys %s" $parent $known) }}
  {{- else if kindIs "map" .value }}
    {{- range $key, $value := .value }}
      {{- include "flannelette.collect" (dict "state" $state "name" (print $.name "." $key) "value" $value) }}
    {{- end }}
  {{- else if not (kindIs "invalid" .value) }}
    {{- $_ := set $state.problems .name (print "must have keys: " $children) }}
  {{- end }}
{{- end }}

{{/* Prints the keys that the table has directly below `name`. */}}
{{- define "flannelette.childrenInTable" }}
  {{- $prefix := print .name "." }}
  {{- $children := list }}
  {{- range $name, $_ := .state.rules }}
    {{- if hasPrefix $prefix $name }}
      {{- $children = append $children (trimPrefix $prefix $name | splitList "." | first) }}
    {{- end }}
  {{- end }}
  {{- uniq $children | join ", " }}
{{- end }}

{{/* Refuses each value below `name`. */}}
{{- define "flannelette.refuseAll" }}
  {{- if kindIs "map" .value }}
    {{- range $key, $value := .value }}
      {{- include "flannelette.refuseAll" (dict "state" $.state "name" (print $.name "." $key) "value" $value "why" $.why) }}
    {{- end }}
  {{- else if not (kindIs "invalid" .value) }}
    {{- $_ := set .state.problems .name .why }}
  {{- end }}
{{- end }}

{{/* Checks one value against its rule. No message quotes the value, which may be a key. */}}
{{- define "flannelette.convert" }}
  {{- $rule := .rule }}
  {{- $value := .value }}
  {{- $problem := "" }}
  {{- if and $rule.key (not $value) }}
    {{- /* flannel's chart leaves out a setting of the backend that is 0, false or empty. */}}
    {{- $value = "" }}
  {{- else if kindIs "invalid" $value }}
    {{- /* null empties a list, and switches a port or a boolean off. Other kinds keep their defaults. */}}
    {{- $value = get (dict "list" list "integer" 0 "boolean" false) $rule.kind }}
  {{- else if eq $rule.kind "boolean" }}
    {{- if not (kindIs "bool" $value) }}
      {{- $problem = "must be true or false, without quotes" }}
    {{- end }}
  {{- else if eq $rule.kind "integer" }}
    {{- if not (regexMatch `^"?(0|[1-9]\d*)"?$` (toJson $value)) }}
      {{- $problem = "must be a whole number" }}
    {{- end }}
    {{- $value = int64 $value }}
  {{- else if eq $rule.kind "string" }}
    {{- if or (kindIs "map" $value) (kindIs "slice" $value) }}
      {{- $problem = "must be a text" }}
    {{- end }}
    {{- /* flannel's chart needs tunnelMode with quotes inside the text. */}}
    {{- $value = toString $value | trimAll `"` }}
    {{- if and $rule.oneOf (not (has $value $rule.oneOf)) }}
      {{- $problem = print "flannelette supports only " (join ", " $rule.oneOf) }}
    {{- end }}
  {{- else if eq $rule.kind "list" }}
    {{- if not (kindIs "slice" $value) }}
      {{- $problem = "must be a list" }}
    {{- end }}
  {{- else if and (eq $rule.kind "json") (kindIs "string" $value) }}
    {{- $value = fromJson $value }}
    {{- with $value.Error }}
      {{- $problem = print "must be a JSON object: " . }}
    {{- end }}
  {{- else if not (kindIs "map" $value) }}
    {{- $problem = "must have keys" }}
  {{- else if $rule.keys }}
    {{- range $key, $_ := $value }}
      {{- if not (has $key $rule.keys) }}
        {{- $_ := set $.state.problems (print $.name "." $key) (printf "is not supported; %s has the keys %s" $.name (join ", " $rule.keys)) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- if and $rule.needs (not $problem) }}
    {{- if not (regexMatch (printf `(^| )-?%s(=true)?( |$)` (trimPrefix "-" $rule.needs)) (join " " $value)) }}
      {{- $problem = printf "lacks %s, which this chart always sets; add it" $rule.needs }}
    {{- end }}
  {{- end }}
  {{- if $problem }}
    {{- $_ := set .state.problems .name $problem }}
  {{- else if ne (toJson $value) `""` }}
    {{- $_ := set .state.given .name $value }}
  {{- end }}
{{- end }}

{{/* Writes `given` into `values`. */}}
{{- define "flannelette.applyFlannelValues" }}
  {{- $values := .values }}
  {{- range $name, $value := .given }}
    {{- $rule := index $.rules $name }}
    {{- if $rule.to }}
      {{- $wanted := ternary (not $value) $value (hasKey $rule "negate") }}
      {{- include "flannelette.assign" (dict "state" $ "name" $name "to" $rule.to "value" $wanted "merges" (eq $rule.kind "map")) }}
    {{- end }}
  {{- end }}

  {{- /* The type of the backend is known only after the loop above. */}}
  {{- $type := toString (get ($values.backend | default dict) "Type") }}
  {{- range $name, $value := .given }}
    {{- with (index $.rules $name).key }}
      {{- if hasKey . $type }}
        {{- include "flannelette.assign" (dict "state" $ "name" $name "to" (print "backend." (get . $type)) "value" $value) }}
      {{- else }}
        {{- $backends := keys . | sortAlpha | join " or " }}
        {{- $_ := set $.problems $name (printf "has no effect with the backend %s; remove it, or set flannel.backend to %s" $type $backends) }}
      {{- end }}
    {{- end }}
  {{- end }}

  {{- /* Many parent charts list names in place of references. */}}
  {{- $secrets := get ($values.global | default dict) "imagePullSecrets" | default list }}
  {{- range ternary $secrets (list $secrets) (kindIs "slice" $secrets) }}
    {{- $reference := ternary . (dict "name" .) (kindIs "map" .) }}
    {{- $_ := set $values "imagePullSecrets" (append $values.imagePullSecrets $reference | uniq) }}
  {{- end }}

  {{- include "flannelette.checkMemoryLimit" . }}
{{- end }}

{{/* Sets the value `to`, which is KEY or GROUP.KEY, unless the operator has set that to something else. */}}
{{- define "flannelette.assign" }}
  {{- $values := .state.values }}
  {{- $defaults := .state.defaults }}
  {{- $path := splitList "." .to }}
  {{- $key := last $path }}
  {{- if eq (len $path) 2 }}
    {{- $_ := set $values (first $path) (get $values (first $path) | default dict) }}
    {{- $values = get $values (first $path) }}
    {{- $defaults = get $defaults (first $path) }}
  {{- end }}
  {{- $current := get $values $key }}
  {{- $value := .value }}
  {{- if .merges }}
    {{- $value = mergeOverwrite (deepCopy (get $defaults $key)) $value }}
  {{- end }}
  {{- if has (toJson $current) (list `""` "null" (toJson (get $defaults $key)) (toJson $value)) }}
    {{- $_ := set $values $key $value }}
  {{- else }}
    {{- $_ := set .state.problems .name (printf "contradicts %s; remove one of the two" .to) }}
  {{- end }}
{{- end }}

{{/* A memory limit that suits flanneld would make the kernel kill the daemon. */}}
{{- define "flannelette.checkMemoryLimit" }}
  {{- $limit := dig "limits" "memory" "" (get .given "flannel.resources" | default dict) }}
  {{- $needed := .defaults.resources.requests.memory }}
  {{- if and $limit (lt (include "flannelette.bytes" $limit | float64) (include "flannelette.bytes" $needed | float64)) }}
    {{- $_ := set .problems "flannel.resources.limits.memory" (printf "the daemon needs %s; raise the limit, or remove it" $needed) }}
  {{- end }}
{{- end }}

{{/* Prints the bytes of a quantity such as 50Mi. */}}
{{- define "flannelette.bytes" }}
  {{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
  {{- $unit := regexFind `[A-Za-z]*$` (toString .) }}
  {{- mulf (trimSuffix $unit (toString .)) (get $units $unit | default 1) }}
{{- end }}
