{{- $name := include "emqttd.name" . -}}
{{- if not .Values.existingSecret }}
{{- /* An upgrade keeps what the Secret has. With a new secret, replaced pods could not join the others. */}}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $clusterSecret := get $kept "cluster-secret" | default (randAlphaNum 48 | b64enc) }}
{{- $password := get $kept "metrics-password" | default (randAlphaNum 48 | b64enc) }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "emqttd.metadata" (list . $name) | nindent 2 }}
data:
  cluster-secret: {{ quote $clusterSecret }}
  metrics-user: {{ b64enc "prometheus" | quote }}
  metrics-password: {{ quote $password }}
  api-keys: {{ printf "prometheus:%s:viewer\n" (b64dec $password) | b64enc | quote }}
{{- end }}
{{- with .Values.postgres.url }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "emqttd.metadata" (list $ (printf "%s-postgres" $name)) | nindent 2 }}
data:
  {{ quote $.Values.postgres.urlKey }}: {{ b64enc . | quote }}
{{- end }}
