{{/* Names and labels. */}}

{{/* Kubernetes adds 11 characters to the name of a StatefulSet, in a label that may have 63. */}}
{{- define "emqttd.name" -}}
{{- $usual := contains "emqttd" .Release.Name | ternary .Release.Name (printf "%s-emqttd" .Release.Name) -}}
{{- $name := .Values.fullnameOverride | default $usual -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) -}}
{{- fail (printf "The name %q must begin with a letter, and have at most 52 lower-case letters, digits and hyphens. Set fullnameOverride." $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "emqttd.secretName" -}}
{{- .Values.existingSecret | default (include "emqttd.name" .) -}}
{{- end -}}

{{/* A single node has the claim of the first node of a cluster, so it keeps its data when it becomes one. */}}
{{- define "emqttd.claimName" -}}
{{- .Values.sqlite.existingClaim | default (printf "data-%s-0" (include "emqttd.name" .)) -}}
{{- end -}}

{{- define "emqttd.selector" -}}
app.kubernetes.io/name: emqttd
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end -}}

{{- define "emqttd.labels" -}}
{{ include "emqttd.selector" . }}
app.kubernetes.io/version: {{ quote .Chart.AppVersion }}
app.kubernetes.io/managed-by: {{ quote .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | quote }}
{{- end -}}

{{/* Takes the context and the name of the object. It ends with the labels, so that an object can add some. */}}
{{- define "emqttd.metadata" -}}
{{- $root := first . -}}
name: {{ last . | quote }}
namespace: {{ quote $root.Release.Namespace }}
labels:
  {{- include "emqttd.labels" $root | nindent 2 }}
{{- end -}}
