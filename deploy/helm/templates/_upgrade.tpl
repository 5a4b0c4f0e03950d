{{/*
How the release runs now: "clustered", "standalone", or empty if it is new. This needs an API server,
so it is always empty under `helm template`.
*/}}
{{- define "pulsemq.running" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "pulsemq.name" .) -}}
{{ contains "--set=cluster.advertised=" (toJson .spec.template.spec.containers) | ternary "clustered" "standalone" }}
{{- end -}}
{{- end }}

{{/* The pod template of the running release as JSON. It is empty if "pulsemq.running" is. */}}
{{- define "pulsemq.runningPods" -}}
{{ with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "pulsemq.name" .) }}{{ toJson .spec.template.spec }}{{ end }}
{{- end }}

{{/*
Rejects values that would leave pods waiting or crashing. A StatefulSet replaces pod 0 only after
the new pods are ready, and they become ready only by joining pod 0. So pod 0 must be a cluster node
before the others are added.
*/}}
{{- define "pulsemq.checkUpgrade" -}}
{{- $running := include "pulsemq.running" . }}
{{- $clustered := include "pulsemq.clustered" . }}
{{- if and (eq $running "standalone") (gt (int .Values.replicas) 1) }}
  {{- fail "this release runs a standalone broker. To make it a cluster, first upgrade with --set replicas=1 --set clustered=true --wait, and then raise replicas" }}
{{- end }}
{{- if and (eq $running "clustered") (not $clustered) }}
  {{- fail "a cluster node cannot become a standalone broker again: add --set clustered=true" }}
{{- end }}
{{- if and (eq $running "clustered") (not (.Values.safeguards).force) }}
  {{- include "pulsemq.checkNodeTLS" . }}
  {{- include "pulsemq.checkPods" . }}
{{- end }}
{{- if and (.Values.tls).nodeSecret .Values.nodeCertificates }}
  {{- fail "set either tls.nodeSecret or nodeCertificates, not both" }}
{{- end }}
{{- end }}

{{/* Rejects an upgrade after which a new pod and the running pods could not connect to each other. */}}
{{- define "pulsemq.checkNodeTLS" -}}
{{- $had := contains "/tls/generated" (include "pulsemq.runningPods" .) }}
{{- $has := include "pulsemq.generatedSecret" . }}
{{- $several := gt (int .Values.replicas) 1 }}
{{- if and $several $has (not $had) (ne (get .Values.config "cluster.tls-mode") "optional") }}
  {{- fail `authentication requires TLS between nodes, which the running pods don't use yet. The chart generates the certificate: upgrade with --set 'config.cluster\.tls-mode=optional' --wait, and then again with --set 'config.cluster\.tls-mode=required'. If only trusted pods can reach the cluster port, you can add --set 'config.network\.plaintext=true' instead` }}
{{- end }}
{{- if and $several $had (not $has) }}
  {{- fail (printf "the running pods trust only the CA in the Secret %s-node-tls. To use your own node certificate, replace that Secret's contents instead of changing the chart's values" (include "pulsemq.name" .)) }}
{{- end }}
{{- end }}

{{/*
Rejects an upgrade that could cost the cluster its majority. A decommissioned broker exits, so a
ready pod is still a member. A rollout replaces pods from the last to the first, and doesn't look at
the earlier ones before it stops a pod.
*/}}
{{- define "pulsemq.checkPods" -}}
{{- $name := include "pulsemq.name" . }}
{{- $down := "" }}
{{- $unsafe := "" }}
{{- range $i := until (int (lookup "apps/v1" "StatefulSet" .Release.Namespace $name).spec.replicas) }}
  {{- $pod := printf "%s-%d" $name $i }}
  {{- $ready := false }}
  {{- range ((lookup "v1" "Pod" $.Release.Namespace $pod).status).conditions }}
    {{- $ready = or $ready (and (eq .type "Ready") (eq .status "True")) }}
  {{- end }}
  {{- if not $ready }}
    {{- $down = $pod }}
  {{- else if ge $i (int $.Values.replicas) }}
    {{- fail (printf "%s is still a member of the cluster. Before you lower replicas, run: pulsectl cluster decommission %d --execute && kubectl wait --for condition=Ready=false pod/%s" $pod (add1 $i) $pod) }}
  {{- else if $down }}
    {{- $unsafe = (printf "%s is not ready, so restarting %s could make the cluster unavailable. Fix that pod first, or add --set safeguards.force=true" $down $pod) }}
  {{- end }}
{{- end }}
{{- with $unsafe }}{{ fail . }}{{ end }}
{{- end }}
