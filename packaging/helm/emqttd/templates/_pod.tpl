{{/* The pod of a node, for the Deployment and the StatefulSet. */}}
{{- define "emqttd.pod" -}}
{{- $name := include "emqttd.name" . -}}
{{- $secretKeys := compact (list (ternary "cluster-secret" "" .Values.cluster.enabled) (ternary "api-keys" "" .Values.serviceMonitor.enabled)) -}}
metadata:
  labels:
    {{- merge (include "emqttd.labels" . | fromYaml) .Values.podLabels | include "emqttd.texts" | trim | nindent 4 }}
  annotations:
    {{- /* The broker reads these at its start, so a change has to replace the pod. */}}
    checksum/settings: {{ list (include "emqttd.settingsFile" .) .Values.files .Values.postgres.url | toJson | sha256sum | quote }}
    {{- with .Values.podAnnotations }}
    {{- include "emqttd.texts" . | trim | nindent 4 }}
    {{- end }}
spec:
  automountServiceAccountToken: false
  {{- /* Kubernetes would add variables that begin with EMQTTD_. */}}
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ add (include "emqttd.shutdownDelay" .) .Values.shutdown.timeoutSeconds 5 }}
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- range $key := list "imagePullSecrets" "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" }}
  {{- with get $.Values $key }}
  {{- dict $key . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- if and .Values.cluster.enabled (not .Values.topologySpreadConstraints) }}
  topologySpreadConstraints:
    {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
    - topologyKey: {{ . }}
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- include "emqttd.selector" $ | nindent 10 }}
    {{- end }}
  {{- end }}
  {{- if eq .Values.store "move" }}
  initContainers:
    - name: move
      args: [store, move]
      {{- include "emqttd.container" . | nindent 6 }}
  {{- end }}
  containers:
    - name: emqttd
      {{- include "emqttd.container" . | nindent 6 }}
      ports:
        {{- range $listener, $port := include "emqttd.ports" . | fromYaml }}
        - { name: {{ quote $listener }}, containerPort: {{ $port }} }
        {{- end }}
        - { name: http, containerPort: 18083 }
        {{- if .Values.cluster.enabled }}
        - { name: cluster, containerPort: 4370 }
        {{- end }}
      {{- range $kind, $probe := .Values.probes }}
      {{- /* No other pod can take the clients of a single node, and it serves clean sessions without its store. */}}
      {{- $isSingle := or (not $.Values.cluster.enabled) (eq (int $.Values.cluster.replicas) 1) }}
      {{- if and $isSingle (eq (dig "httpGet" "path" "" $probe) "/readyz") }}
      {{- $probe = mergeOverwrite (deepCopy $probe) (dict "httpGet" (dict "path" "/readyz?exclude=store")) }}
      {{- end }}
      {{ $kind }}Probe:
        {{- toYaml $probe | nindent 8 }}
      {{- end }}
  volumes:
    {{- if eq .Values.store "postgres" }}
    - { name: data, emptyDir: {} }
    {{- else if not .Values.cluster.enabled }}
    - { name: data, persistentVolumeClaim: { claimName: {{ include "emqttd.claimName" . | quote }} } }
    {{- end }}
    - { name: tmp, emptyDir: {} }
    - { name: settings, configMap: { name: {{ quote $name }} } }
    {{- /* The mode 288 is 0440: the group of the pod may read the files. */}}
    {{- if $secretKeys }}
    - name: secret
      secret:
        secretName: {{ include "emqttd.secretName" . | quote }}
        defaultMode: 288
        items:
          {{- range $secretKeys }}
          - { key: {{ . }}, path: {{ . }} }
          {{- end }}
    {{- end }}
    {{- with .Values.tlsSecret }}
    - { name: tls, secret: { secretName: {{ quote . }}, defaultMode: 288 } }
    {{- end }}
    {{- range $index, $secret := .Values.secretMounts }}
    - { name: secret-{{ $index }}, secret: { secretName: {{ quote $secret }}, defaultMode: 288 } }
    {{- end }}
    {{- with .Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}

{{/* What each container of the pod needs to run emqttd. */}}
{{- define "emqttd.container" -}}
{{- $image := .Values.image -}}
{{- if $image.digest -}}
image: {{ printf "%s@%s" $image.repository $image.digest | quote }}
{{- else -}}
image: {{ printf "%s:%s" $image.repository ($image.tag | default .Chart.AppVersion) | quote }}
{{- end }}
imagePullPolicy: {{ $image.pullPolicy }}
{{- /* `kubectl describe` then shows why the broker did not start. */}}
terminationMessagePolicy: FallbackToLogsOnError
env:
  {{- include "emqttd.variables" . | nindent 2 }}
  {{- range $variable, $value := .Values.env }}
  - name: {{ quote $variable }}
    {{- if kindIs "string" $value }}
    value: {{ include "emqttd.variableText" $value }}
    {{- else }}
    valueFrom: {{ toJson $value }}
    {{- end }}
  {{- end }}
resources:
  {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  {{- toYaml .Values.securityContext | nindent 2 }}
volumeMounts:
  - { name: data, mountPath: /var/lib/emqttd }
  - { name: tmp, mountPath: /tmp }
  - { name: settings, mountPath: /etc/emqttd, readOnly: true }
  {{- if or .Values.cluster.enabled .Values.serviceMonitor.enabled }}
  - { name: secret, mountPath: /run/emqttd, readOnly: true }
  {{- end }}
  {{- if .Values.tlsSecret }}
  - { name: tls, mountPath: /run/tls, readOnly: true }
  {{- end }}
  {{- range $index, $secret := .Values.secretMounts }}
  - { name: secret-{{ $index }}, mountPath: {{ printf "/run/secrets/%s" $secret | quote }}, readOnly: true }
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/* The volume of a node with SQLite. */}}
{{- define "emqttd.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.sqlite.storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ quote .Values.sqlite.size }}
{{- end -}}
