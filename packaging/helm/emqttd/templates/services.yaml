{{- $name := include "emqttd.name" . -}}
{{- $service := .Values.service -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "emqttd.metadata" (list . $name) | nindent 2 }}
    app.kubernetes.io/component: mqtt
  {{- with $service.annotations }}
  annotations:
    {{- include "emqttd.texts" . | trim | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- if ne $service.type "ClusterIP" }}
  externalTrafficPolicy: {{ $service.externalTrafficPolicy }}
  {{- end }}
  {{- with $service.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "emqttd.selector" . | nindent 4 }}
  ports:
    {{- range $listener, $port := include "emqttd.ports" . | fromYaml }}
    - name: {{ quote $listener }}
      port: {{ get $service.ports $listener | default $port | int }}
      targetPort: {{ quote $listener }}
      {{- with get $service.nodePorts $listener }}
      nodePort: {{ int . }}
      {{- end }}
    {{- end }}
---
{{- /* The API and the dashboard stay out of the Service for MQTT, which may be open to the internet. */}}
apiVersion: v1
kind: Service
metadata:
  {{- include "emqttd.metadata" (list . (printf "%s-http" $name)) | nindent 2 }}
    app.kubernetes.io/component: http
spec:
  selector:
    {{- include "emqttd.selector" . | nindent 4 }}
  ports:
    - { name: http, port: 18083, targetPort: http }
{{- if .Values.cluster.enabled }}
---
{{- /* The DNS name by which nodes find each other. They do so before they are ready. */}}
apiVersion: v1
kind: Service
metadata:
  {{- include "emqttd.metadata" (list . (printf "%s-nodes" $name)) | nindent 2 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "emqttd.selector" . | nindent 4 }}
  ports:
    - { name: cluster, port: 4370, targetPort: cluster }
{{- end }}
