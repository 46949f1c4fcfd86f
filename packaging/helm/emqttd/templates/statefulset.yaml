{{- /* A cluster. Its nodes keep their names, under which the others keep messages for them. */ -}}
{{- if .Values.cluster.enabled }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "emqttd.metadata" (list . (include "emqttd.name" .)) | nindent 2 }}
spec:
  replicas: {{ int .Values.cluster.replicas }}
  serviceName: {{ include "emqttd.name" . }}-nodes
  {{- /* After a stop of all nodes, clients wait until all are back. Updates still replace one pod at a time. */}}
  podManagementPolicy: Parallel
  {{- /* A node gets the messages that waited for it, before an update stops the next one. */}}
  minReadySeconds: 15
  selector:
    matchLabels:
      {{- include "emqttd.selector" . | nindent 6 }}
  template:
    {{- include "emqttd.pod" . | nindent 4 }}
  {{- if ne .Values.store "postgres" }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        {{- include "emqttd.claim" . | nindent 8 }}
  {{- end }}
{{- end }}
