{{- with include "pulsemq.generatedSecret" . }}
# The certificate that the nodes share. The CA's key is discarded, so nobody can issue another one.
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
  labels: {{- include "pulsemq.labels" $ | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # running pods still need it during a rollback
type: kubernetes.io/tls
data:
  {{- with (lookup "v1" "Secret" $.Release.Namespace .).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- $ca := genCA (print . " CA") 3650 }}
  {{- $certificate := genSignedCert "node-*" nil nil 3650 $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
