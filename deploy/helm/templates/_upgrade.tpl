{{/*
Rejects upgrades that would leave pods waiting or crashing. A StatefulSet replaces pod 0 only after
the new pods are ready, and they become ready only by joining pod 0. So pod 0 must be a cluster node
before the others are added. The check needs an API server, so `helm template` skips it.
*/}}
{{- define "pulsemq.checkUpgrade" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "pulsemq.name" .) }}
  {{- $wasClustered := contains "--set=cluster.advertised=" (toJson .spec.template.spec.containers) }}
  {{- if and (not $wasClustered) (gt (int $.Values.replicas) 1) }}
    {{- fail "this release runs a standalone broker. To make it a cluster, first upgrade with --set replicas=1 --set clustered=true --wait, and then raise replicas" }}
  {{- end }}
  {{- if and $wasClustered (not (include "pulsemq.clustered" $)) }}
    {{- fail "a cluster node cannot become a standalone broker again: add --set clustered=true" }}
  {{- end }}
{{- end }}
{{- end }}
