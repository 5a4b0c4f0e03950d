{{/* A StatefulSet with a name of more than 52 characters can't create pods. */}}
{{- define "pulsemq.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-pulsemq") (contains "pulsemq" .Release.Name) -}}
{{- if gt (len $name) 52 -}}
{{ trunc 43 $name | trimSuffix "." }}-{{ sha256sum $name | trunc 8 }}
{{- else -}}
{{ $name }}
{{- end -}}
{{- end }}

{{/* Non-empty if the brokers run as cluster nodes. */}}
{{- define "pulsemq.clustered" -}}
{{ if or .Values.clustered (gt (int .Values.replicas) 1) }}true{{ end }}
{{- end }}

{{- define "pulsemq.labels" -}}
app.kubernetes.io/name: pulsemq
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The DNS suffix of a pod's address. */}}
{{- define "pulsemq.domain" -}}
{{ include "pulsemq.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The admin port uses the client port's TLS unless security.admin-port is open. */}}
{{- define "pulsemq.scheme" -}}
{{- $open := eq (get .Values.config "security.admin-port") "open" -}}
{{ if and (include "pulsemq.clientTLS" .) (not $open) }}https{{ else }}http{{ end }}
{{- end }}

{{/* Non-empty if clients use TLS. With --reuse-values, an older release has no .Values.tls. */}}
{{- define "pulsemq.clientTLS" -}}
{{ if or (.Values.tls).secret (hasKey .Values.config "tls.cert-file") }}true{{ end }}
{{- end }}

{{/*
The Secret with the node certificate that the chart generates. Empty if the nodes have their own
certificates, or need none. A release that has the Secret keeps it, because its pods require TLS.
*/}}
{{- define "pulsemq.generatedSecret" -}}
{{- $own := or (.Values.tls).nodeSecret .Values.nodeCertificates (hasKey .Values.config "cluster.cert-file") -}}
{{- $protected := or (ne (get .Values.config "security.login") "none") (include "pulsemq.clientTLS" .) (.Values.external).tlsSecret -}}
{{- $trusted := eq (get .Values.config "network.plaintext" | toString | lower) "true" -}}
{{- $needed := or (and $protected (not $trusted)) (contains "/tls/generated" (include "pulsemq.runningPods" .)) -}}
{{ if and (include "pulsemq.clustered" .) $needed (not $own) }}{{ include "pulsemq.name" . }}-node-tls{{ end }}
{{- end }}

{{/* The Secret with the ServiceMonitor's token. Empty if it needs none, or has other credentials. */}}
{{- define "pulsemq.tokenSecret" -}}
{{- $m := .Values.monitoring -}}
{{- $open := or (eq (get .Values.config "security.login") "none") (eq (get .Values.config "security.admin-port") "open") -}}
{{- $own := or (pick $m.endpoint "basicAuth" "authorization" "bearerTokenSecret" "bearerTokenFile" "oauth2") ($m.endpoint.tlsConfig).keySecret ($m.endpoint.tlsConfig).keyFile -}}
{{- if or $m.tokenSecret (and $m.serviceMonitor (not $open) (not $own)) -}}
{{ $m.tokenSecret | default (print (include "pulsemq.name" .) "-metrics") }}
{{- end -}}
{{- end }}

{{/* The listeners for clients outside Kubernetes, as a YAML map by name. */}}
{{- define "pulsemq.external" -}}
{{- with (.Values.external).port }}
external: {protocol: pulsemq, port: 9190, nodePort: {{ int . }}}
{{- end }}
{{- with (.Values.external).kafkaPort }}
externalkafka: {protocol: kafka, port: 9192, nodePort: {{ int . }}}
{{- end }}
{{- end }}
