{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "emqttd.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- merge (include "emqttd.labels" . | fromYaml) .Values.serviceMonitor.labels | include "emqttd.texts" | trim | nindent 4 }}
spec:
  {{- /* The job is called "emqttd", as etc/observability/alerts.yml expects. */}}
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "emqttd.selector" . | nindent 6 }}
      app.kubernetes.io/component: http
  endpoints:
    - port: http
      path: /metrics
      interval: {{ quote .Values.serviceMonitor.interval }}
      basicAuth:
        username: { name: {{ include "emqttd.secretName" . | quote }}, key: metrics-user }
        password: { name: {{ include "emqttd.secretName" . | quote }}, key: metrics-password }
{{- end }}
