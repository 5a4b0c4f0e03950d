{{- include "pulsemq.checkUpgrade" . }}
{{- $name := include "pulsemq.name" . }}
{{- $scheme := include "pulsemq.scheme" . | upper }}
{{- $external := include "pulsemq.external" . | fromYaml }}
{{- $stopWait := (.Values.safeguards).stopWaitSeconds | default 3600 | int }}
{{- $mounts := dict "tls/external" (.Values.external).tlsSecret "tls/clients" (.Values.tls).secret "tls/nodes" (.Values.tls).nodeSecret "tls/generated" (include "pulsemq.generatedSecret" .) "remote-secret" (.Values.remote).secret "metrics-token" (include "pulsemq.tokenSecret" .) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "pulsemq.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node becomes ready until a majority is running.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "pulsemq.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "pulsemq.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/config.yaml") . | sha256sum }}
    spec:
      automountServiceAccountToken: false
      {{- with .Values.serviceAccount }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add $stopWait 120 }} # the preStop hook, and 120 for the shutdown
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      imagePullSecrets: [{{ range .Values.image.pullSecrets }}{name: {{ quote . }}}, {{ end }}]
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "pulsemq.labels" $ | nindent 14 }}
        {{- end }}
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        {{- with .Values.seccompProfile }}
        seccompProfile: {type: Localhost, localhostProfile: {{ quote . }}}
        {{- else }}
        seccompProfile: {type: RuntimeDefault}
        {{- end }}
      containers:
        - name: broker
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          args:
            - --config=/etc/pulsemq/pulsemq.yaml
            {{- if and (include "pulsemq.tokenSecret" .) (not (hasKey .Values.config "security.metrics-token-file")) }}
            # An old pod that restarts during an upgrade reads the new ConfigMap, but lacks this file.
            - --set=security.metrics-token-file=/metrics-token/token
            {{- end }}
            {{- if not (hasKey .Values.config "network.advertised-host") }}
            - --set=network.advertised-host=$(POD).{{ include "pulsemq.domain" . }}
            {{- end }}
            {{- if include "pulsemq.clustered" . }}
            - --set=cluster.advertised=$(POD).{{ include "pulsemq.domain" . }}:9091
            {{- if include "pulsemq.generatedSecret" . }}
            - --set=cluster.ca-file=/tls/generated/ca.crt
            - --set=cluster.cert-file=/tls/generated/tls.crt
            - --set=cluster.key-file=/tls/generated/tls.key
            {{- end }}
            {{- with .Values.nodeCertificates }}
            - --set=cluster.ca-file=/secrets/{{ . }}/ca.pem
            - --set=cluster.cert-file=/secrets/{{ . }}/$(POD).pem
            - --set=cluster.key-file=/secrets/{{ . }}/$(POD).key
            {{- end }}
            {{- end }}
            {{- range $listener, $l := $external }}
            - --set=listeners.{{ $listener }}.protocol={{ $l.protocol }}
            - --set=listeners.{{ $listener }}.port={{ $l.port }}
            - --set=listeners.{{ $listener }}.advertised-host={{ $.Values.external.host | default "$(HOST_IP)" }}
            - --set=listeners.{{ $listener }}.advertised-port-base={{ $l.nodePort }}
            {{- if $.Values.external.tlsSecret }}
            - --set=listeners.{{ $listener }}.cert-file=/tls/external/tls.crt
            - --set=listeners.{{ $listener }}.key-file=/tls/external/tls.key
            {{- end }}
            {{- end }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- if and ((.Values.resources).requests).cpu (not ((.Values.resources).limits).cpu) }}
            # Without a CPU limit, the broker would start threads for all of the host's CPUs.
            - {name: GOMAXPROCS, valueFrom: {resourceFieldRef: {resource: requests.cpu, divisor: "1"}}}
            {{- end }}
            {{- if $external }}
            - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            {{- end }}
          ports:
            - {name: admin, containerPort: 9080}
            - {name: clients, containerPort: 9090}
            - {name: nodes, containerPort: 9091}
            - {name: kafka, containerPort: 9092}
            {{- range $listener, $l := $external }}
            - {name: {{ $listener }}, containerPort: {{ $l.port }}}
            {{- end }}
          # /healthz responds during recovery, so no startup probe is needed.
          livenessProbe:
            httpGet: {path: /healthz, port: admin, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 6
            # A frozen broker can't respond to the preStop hook, so don't wait for it.
            terminationGracePeriodSeconds: 10
          readinessProbe:
            httpGet: {path: /readyz, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 3
            {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
            {{- if not (contains "/can-stop" (toJson .spec.template.spec.containers)) }}
            # The running pods have no preStop hook, so each restarted node gets a fixed time to catch
            # up. Older Kubernetes releases ignore minReadySeconds under parallel pod management.
            initialDelaySeconds: 30
            {{- end }}
            {{- end }}
          # Delays the shutdown until the other nodes have caught up and can take over, or until the
          # release is uninstalled.
          lifecycle:
            preStop:
              httpGet:
                path: /can-stop?wait={{ $stopWait }}s{{ if include "pulsemq.clustered" . }}&service={{ include "pulsemq.domain" . }}{{ end }}
                port: admin
                scheme: {{ $scheme }}
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/pulsemq}
            - {name: config, mountPath: /etc/pulsemq}
            {{- if (.Values.remote).claim }}
            - {name: remote, mountPath: /remote}
            {{- end }}
            {{- range $i, $secret := .Values.secrets }}
            - {name: secret-{{ $i }}, mountPath: /secrets/{{ $secret }}}
            {{- end }}
            {{- range $path, $secret := $mounts }}
            {{- if $secret }}
            - {name: {{ replace "/" "-" $path }}, mountPath: /{{ $path }}}
            {{- end }}
            {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        {{- with (.Values.remote).claim }}
        - {name: remote, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
        {{- range $i, $secret := .Values.secrets }}
        - {name: secret-{{ $i }}, secret: {secretName: {{ quote $secret }}, defaultMode: 0440}}
        {{- end }}
        {{- range $path, $secret := $mounts }}
        {{- if $secret }}
        - {name: {{ replace "/" "-" $path }}, secret: {secretName: {{ quote $secret }}, defaultMode: 0440}}
        {{- end }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- with .Values.storage.class }}
        storageClassName: {{ quote . }}
        {{- end }}
