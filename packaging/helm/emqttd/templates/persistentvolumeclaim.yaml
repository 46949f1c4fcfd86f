{{- if and (not .Values.cluster.enabled) (ne .Values.store "postgres") (not .Values.sqlite.existingClaim) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "emqttd.metadata" (list . (include "emqttd.claimName" .)) | nindent 2 }}
  annotations:
    {{- /* The data outlives `helm uninstall`, as that of a StatefulSet does. */}}
    helm.sh/resource-policy: keep
spec:
  {{- include "emqttd.claim" . | nindent 2 }}
{{- end }}
