{{- $name := include "pulsemq.name" . }}
{{- $labels := merge (include "pulsemq.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.serviceMonitor }}
{{- $endpoint := dict "port" "admin" "scheme" (include "pulsemq.scheme" .) }}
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
