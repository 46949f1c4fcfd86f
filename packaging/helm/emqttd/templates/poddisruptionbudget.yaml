{{- /* A single node has no budget, because that would keep its machine from being drained. */ -}}
{{- if and .Values.cluster.enabled (not (kindIs "invalid" .Values.cluster.maxUnavailable)) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "emqttd.metadata" (list . (include "emqttd.name" .)) | nindent 2 }}
spec:
  maxUnavailable: {{ int .Values.cluster.maxUnavailable }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "emqttd.selector" . | nindent 6 }}
{{- end }}
