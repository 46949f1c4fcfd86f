{{/* The settings of the broker: the file, and the variables for what differs between pods or is secret. */}}

{{- define "emqttd.address" -}}
{{- ternary "::" "0.0.0.0" .Values.ipv6 -}}
{{- end -}}

{{/* In seconds. A single node does not wait, because its clients have no other one. */}}
{{- define "emqttd.shutdownDelay" -}}
{{- ternary .Values.shutdown.delaySeconds 0 .Values.cluster.enabled | int -}}
{{- end -}}

{{/* The other objects rely on these settings. They stand in the file, so stored settings cannot change them either. */}}
{{- define "emqttd.fixedSettings" -}}
node:
  shutdown_delay: {{ include "emqttd.shutdownDelay" . }}s
  shutdown_timeout: {{ int .Values.shutdown.timeoutSeconds }}s
store:
  engine: {{ eq .Values.store "sqlite" | ternary "sqlite" "postgres" }}
http:
  enabled: true
  port: 18083
  path: ""
  certificate: ""
  proxy_protocol: false
  {{- if .Values.serviceMonitor.enabled }}
  keys_file: /run/emqttd/api-keys
  {{- end }}
{{- if .Values.cluster.enabled }}
cluster:
  discovery: {{ include "emqttd.name" . }}-nodes.{{ .Release.Namespace }}.svc:4370
  secret_file: /run/emqttd/cluster-secret
  drain_timeout: {{ div .Values.shutdown.timeoutSeconds 2 }}s
{{- end }}
{{- end -}}

{{/* The value `settings` may change these. */}}
{{- define "emqttd.defaultSettings" -}}
{{- if .Values.cluster.enabled -}}
cluster:
  # The name selects the tables in PostgreSQL, so it differs between releases.
  name: {{ include "emqttd.name" . }}.{{ .Release.Namespace }}
  # A node that finds nobody is ready after 10 s. It should have asked several times by then.
  discovery_interval: 3s
{{- end }}
{{- end -}}

{{/* The variables of the image take precedence over the file, so the chart sets all three of them again. */}}
{{- define "emqttd.variables" -}}
- name: EMQTTD_CONFIG
  value: /etc/emqttd/emqttd.toml
{{- /* Everybody may write to the top of many volumes. The broker makes this folder for itself alone. */}}
- name: EMQTTD_NODE__DATA_DIR
  value: /var/lib/emqttd/data
- name: EMQTTD_HTTP__ADDRESS
  value: {{ include "emqttd.address" . | quote }}
- name: EMQTTD_LOG__FORMAT
  value: {{ (.Values.settings.log).format | default "logfmt" | toString | include "emqttd.variableText" }}
{{- if .Values.cluster.enabled }}
- name: POD_NAME
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
- name: POD_IP
  valueFrom: { fieldRef: { fieldPath: status.podIP } }
- name: EMQTTD_NODE__NAME
  value: emqttd@$(POD_NAME)
{{- /* The brackets fit IPv6 and IPv4. */}}
- name: EMQTTD_CLUSTER__LISTEN
  value: "[$(POD_IP)]:4370"
{{- else }}
- name: EMQTTD_NODE__NAME
  value: emqttd@{{ include "emqttd.name" . }}-0
{{- end }}
{{- if ne .Values.store "sqlite" }}
- name: EMQTTD_STORE__URL
  valueFrom:
    secretKeyRef:
      name: {{ .Values.postgres.existingSecret | default (printf "%s-postgres" (include "emqttd.name" .)) | quote }}
      key: {{ quote .Values.postgres.urlKey }}
{{- end }}
{{- end -}}

{{/* The listeners that get a port of the Service: a map from the name to the port. */}}
{{- define "emqttd.ports" -}}
{{- range $name, $listener := .Values.settings.listeners }}
{{- if dig "enabled" true $listener }}
{{ quote $name }}: {{ int $listener.port }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The text of emqttd.toml. */}}
{{- define "emqttd.settingsFile" -}}
{{- $settings := deepCopy .Values.settings -}}
{{- range $name, $_ := include "emqttd.ports" . | fromYaml -}}
  {{- $listener := get $settings.listeners $name -}}
  {{- $_ := set $listener "address" ($listener.address | default (include "emqttd.address" $)) -}}
  {{- if and (has ($listener.type | default $name) (list "tls" "wss")) (not $listener.certificate) -}}
    {{- $_ := required (printf "The listener %s needs a certificate. Set tlsSecret." $name) $.Values.tlsSecret -}}
    {{- $_ := merge $listener (dict "certificate" "/run/tls/tls.crt" "key" "/run/tls/tls.key") -}}
  {{- end -}}
{{- end -}}
{{- $defaults := include "emqttd.defaultSettings" . | fromYaml -}}
{{- $fixed := include "emqttd.fixedSettings" . | fromYaml -}}
{{- $text := mergeOverwrite $defaults $settings $fixed | toToml -}}
{{- /* toToml returns its error in place of the text, which would begin with a table. */ -}}
{{- if not (hasPrefix "[" $text) -}}
  {{- fail (printf "The value settings cannot be written as TOML (%s)." $text) -}}
{{- end -}}
{{- /* Helm has only floating-point numbers, and would write the port 1883.0. */ -}}
{{- regexReplaceAll "(?m)^( *\\w+ = \\d+)\\.0$" $text "$1" -}}
{{- end -}}
