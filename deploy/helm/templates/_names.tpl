{{- define "pulsemq.name" -}}
{{ .Release.Name }}{{ if not (contains "pulsemq" .Release.Name) }}-pulsemq{{ end }}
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
{{ if and (hasKey .Values.config "tls.cert-file") (not $open) }}https{{ else }}http{{ end }}
{{- end }}
