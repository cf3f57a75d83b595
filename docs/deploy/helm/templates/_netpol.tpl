{{/* The containers and the rules of the role for kube-network-policies. The containers take the value `netpol`. */}}

{{/*
An init container of the daemon's pod. If the image cannot be pulled or a flag is wrong, it halts the rollout, which may be about to
end a pod of flannel that enforces the policies.
*/}}
{{- define "flannelette.netpolCheck" -}}
- name: check-network-policies
  image: {{ .image.repository }}:{{ .image.tag }}
  command: {{ concat (list "/bin/netpol") (toStrings .args) (list "--help") | toJson }}
  env:
    - name: MY_NODE_NAME
      valueFrom:
        fieldRef:
          fieldPath: spec.nodeName
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      drop: [ALL]
{{- end }}

{{/*
While one of these containers replaces another, a node has two. The second gets neither the netfilter queue nor the port of the
metrics, tries neither again, and keeps running. Once the first has ended, all packets would bypass the policies. The port then has
no listener, so the liveness probe makes the kubelet start the container again, and this time it gets the queue.
*/}}
{{- define "flannelette.netpolContainer" -}}
{{- $address := ":9080" }}
{{- range regexFindAll `-metrics-bind-address[= ]\S+` (join " " .args) -1 }}
  {{- $address = regexReplaceAll `^-metrics-bind-address.` . "" }}
{{- end }}
{{- $host := regexReplaceAll `:[^:]*$` $address "" | trimAll "[]" }}
{{- $port := regexFind `\d+$` $address | atoi }}
{{- if not $port }}
  {{- include "flannelette.failOnProblems" (dict "netpol.args" "the liveness probe needs a fixed port in --metrics-bind-address") }}
{{- end -}}
- name: kube-network-policies
  image: {{ .image.repository }}:{{ .image.tag }}
  command: {{ concat (list "/bin/netpol") (toStrings .args) | toJson }}
  env:
    - name: MY_NODE_NAME
      valueFrom:
        fieldRef:
          fieldPath: spec.nodeName
  livenessProbe:
    tcpSocket:
      {{- if not (has $host (list "" "0.0.0.0" "::")) }}
      host: {{ quote $host }}
      {{- end }}
      port: {{ $port }}
    initialDelaySeconds: 10
    periodSeconds: 1
    failureThreshold: 2
  resources:
    requests:
      cpu: 100m
      memory: 50Mi
  securityContext:
    privileged: true
{{- end }}

{{- define "flannelette.netpolRules" -}}
- apiGroups: [""]
  resources: [pods, namespaces]
  verbs: [get, list, watch]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [list, watch]
- apiGroups: [policy.networking.k8s.io]
  resources: [adminnetworkpolicies, baselineadminnetworkpolicies]
  verbs: [list, watch]
{{- end }}
