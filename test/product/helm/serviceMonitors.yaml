# The fields of the Prometheus Operator's ServiceMonitor that the chart uses.
# SERVICE_MONITOR_CRD=FILE runs the tests with the operator's own definition.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: servicemonitors.monitoring.coreos.com
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: { kind: ServiceMonitor, plural: servicemonitors }
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              properties:
                jobLabel: &text { type: string }
                selector:
                  type: object
                  properties:
                    matchLabels: { type: object, additionalProperties: *text }
                endpoints:
                  type: array
                  items:
                    type: object
                    properties:
                      port: *text
                      path: *text
                      interval: *text
                      basicAuth:
                        type: object
                        properties:
                          username: &secretKey { type: object, properties: { name: *text, key: *text } }
                          password: *secretKey
