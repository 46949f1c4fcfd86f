{{- /* One node. Unlike a StatefulSet, a Deployment replaces the pod of a machine that has died. */ -}}
{{- if not .Values.cluster.enabled }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "emqttd.metadata" (list . (include "emqttd.name" .)) | nindent 2 }}
spec:
  replicas: 1
  {{- /* Only one process can have the store, so the old pod has to end first. */}}
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "emqttd.selector" . | nindent 6 }}
  template:
    {{- include "emqttd.pod" . | nindent 4 }}
{{- end }}
