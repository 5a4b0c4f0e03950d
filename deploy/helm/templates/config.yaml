{{- $name := include "pulsemq.name" . }}
{{- $hosts := printf "%[1]s,%[1]s.%[2]s,%[1]s.%[2]s.svc,%[1]s.%[2]s.svc.cluster.local" $name .Release.Namespace }}
{{- /* Pods share their CPUs, unless the host is set up as in values-low-latency.yaml. Optimizing for latency needs pinning. */}}
{{- $pin := eq (toString (get (.Values.config | default dict) "broker.optimize-for")) "latency" }}
{{- $config := dict "broker.node-id" "hostname" "broker.pin-threads" $pin "admin.allowed-hosts" $hosts }}
{{- if gt (int .Values.replicas) 1 }}
  {{- /* Use at most three seeds, so that adding a node doesn't restart the others. */}}
  {{- $seeds := list }}
  {{- range until (int (min .Values.replicas 3)) }}
    {{- $seeds = append $seeds (printf "%s-%d.%s:9091" $name . (include "pulsemq.domain" $)) }}
  {{- end }}
  {{- $_ := set $config "cluster.seeds" (join "," $seeds) }}
{{- else if include "pulsemq.clustered" . }}
  {{- /* The only pod has no other nodes to wait for, so it bootstraps a cluster with or without data. */}}
  {{- $_ := merge $config (dict "cluster.listen" "0.0.0.0:9091" "cluster.bootstrap-if-empty" true) }}
{{- end }}
{{- if (.Values.tls).secret }}
  {{- $_ := merge $config (dict "tls.cert-file" "/tls/clients/tls.crt" "tls.key-file" "/tls/clients/tls.key" "tls.ca-file" "/tls/clients/ca.crt") }}
{{- end }}
{{- if and (.Values.tls).nodeSecret (include "pulsemq.clustered" .) }}
  {{- $_ := merge $config (dict "cluster.cert-file" "/tls/nodes/tls.crt" "cluster.key-file" "/tls/nodes/tls.key" "cluster.ca-file" "/tls/nodes/ca.crt") }}
{{- end }}
{{- with .Values.remote }}
  {{- if and .url .claim }}
    {{- fail "Set either remote.url or remote.claim, not both." }}
  {{- else if and .url (eq (empty .secret) (empty .iam)) }}
    {{- fail "remote.url needs credentials. Set either remote.secret or remote.iam." }}
  {{- else if and (not .url) (or .endpoint .region .secret .iam) }}
    {{- fail "remote.endpoint, region, secret and iam apply only to S3. Set remote.url too." }}
  {{- else if .url }}
    {{- $_ := merge $config (dict "remote.url" .url "remote.endpoint" (.endpoint | default "auto") "remote.region" (.region | default "auto") "remote.credentials" (ternary "iam" "/remote-secret/credentials" (empty .secret))) }}
  {{- else if .claim }}
    {{- $_ := set $config "remote.url" "/remote" }}
  {{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "pulsemq.labels" . | nindent 4 }}
data:
  pulsemq.yaml: |
    {{- range $key, $value := mergeOverwrite $config .Values.config }}
    {{ $key }}: {{ toJson $value }}
    {{- end }}
