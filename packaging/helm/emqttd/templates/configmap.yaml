apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "emqttd.metadata" (list . (include "emqttd.name" .)) | nindent 2 }}
data:
  emqttd.toml: {{ include "emqttd.settingsFile" . | include "emqttd.fileText" }}
  {{- range $name, $text := .Values.files }}
  {{ quote $name }}: {{ include "emqttd.fileText" $text }}
  {{- end }}
