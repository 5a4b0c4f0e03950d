{{- $name := include "pulsemq.name" . }}
{{- $labels := merge (include "pulsemq.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.serviceMonitor }}
{{- $endpoint := dict "port" "admin" "scheme" (include "pulsemq.scheme" .) }}
{{- if and (.Values.tls).secret (eq $endpoint.scheme "https") (not .Values.monitoring.endpoint.tlsConfig) }}
  {{- /* Prometheus connects to a pod's IP address, which no certificate covers. */}}
  {{- $ca := dict "secret" (dict "name" .Values.tls.secret "key" "ca.crt") }}
  {{- $_ := set $endpoint "tlsConfig" (dict "ca" $ca "serverName" (printf "%s.%s.svc" $name .Release.Namespace)) }}
{{- end }}
{{- with include "pulsemq.tokenSecret" . }}
  {{- $_ := set $endpoint "authorization" (dict "credentials" (dict "name" . "key" "token")) }}
  {{- if not $.Values.monitoring.tokenSecret }}
---
apiVersion: v1
kind: Secret
metadata: {name: {{ . }}, labels: {{ toJson $labels }}}
data:
  token: {{ ((lookup "v1" "Secret" $.Release.Namespace .).data).token | default (randAlphaNum 32 | b64enc) }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: {{ $name }}, labels: {{ toJson $labels }}}
spec:
  selector:
    matchLabels: {{- include "pulsemq.labels" . | nindent 6 }}
  endpoints: [{{ mergeOverwrite $endpoint .Values.monitoring.endpoint | toJson }}]
{{- end }}
{{- with .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: {{ $name }}, labels: {{ toJson $labels }}}
spec: {{- nindent 2 . }}
{{- end }}
{{- with .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}-dashboard, labels: {{ set $labels "grafana_dashboard" "1" | toJson }}}
data:
  pulsemq.json: {{ toJson . }}
{{- end }}
