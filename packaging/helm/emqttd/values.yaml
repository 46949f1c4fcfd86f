# The values of the chart, with their defaults. docs/guides/kubernetes.md has examples.

image:
  # until the first release: helm-image
  # No image has been published. Build one, and name it here (docs/guides/kubernetes.md#build-the-image).
  repository: localhost/emqttd
  # end until
  # "" = the appVersion of the chart.
  tag: ""
  # A digest, "sha256:...", takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The name of the objects. "" = the name of the release, followed by "-emqttd" unless it contains that word.
fullnameOverride: ""

cluster:
  # false: one node in a Deployment. true: a StatefulSet whose nodes find each other by DNS.
  enabled: false
  # With SQLite, let a node leave before you lower this number (docs/guides/kubernetes.md).
  replicas: 3
  # The disruption budget: Kubernetes evicts at most this number of nodes at a time. null = no budget.
  maxUnavailable: 1

# "sqlite" keeps the data of each node on a volume. "postgres" keeps it in your database, and needs no volume.
# "move" keeps the volumes, and moves their data to the database while the pods are replaced.
store: sqlite

sqlite:
  size: 8Gi
  # "" = the default class.
  storageClass: ""
  # Only for one node: a PersistentVolumeClaim of your own.
  existingClaim: ""

# Set either url or existingSecret.
postgres:
  # "postgres://user:password@host:5432/database". The chart puts it into a Secret.
  url: ""
  # A Secret of your own, and its key that has the address.
  existingSecret: ""
  urlKey: url

# The settings of the broker, with the tables and keys of emqttd.toml. They go into a ConfigMap, so use env or
# secretMounts for passwords. A change restarts the pods.
settings:
  # Each listener gets a port of the Service.
  listeners:
    tcp:
      port: 1883
    ws:
      port: 8083
  # Clients need a password: `emqttd ctl users add NAME`.
  authentication:
    links: [users]

# Further files in /etc/emqttd, such as access rules and plugins: the name of each file, and its text.
files: {}

# Environment variables: a text, or the content of a `valueFrom`, as in
#   EMQTTD_BRIDGES__CLOUD__PASSWORD: { secretKeyRef: { name: cloud, key: password } }
env: {}

# Names of Secrets. The keys of each are files in /run/secrets/NAME.
secretMounts: []

# A Secret of the type kubernetes.io/tls, for all listeners of the types tls and wss that name no certificate.
tlsSecret: ""

# A Secret of your own instead of the generated one. Tools that use `helm template`, such as Argo CD, need it.
# A cluster reads its key cluster-secret. The ServiceMonitor needs api-keys, metrics-user and metrics-password.
existingSecret: ""

# true if pods have IPv6 addresses. The broker then listens on IPv6 and IPv4.
ipv6: false

# The Service for MQTT. The HTTP API has another one, which is reachable only within Kubernetes.
service:
  type: ClusterIP
  annotations: {}
  # Ports by the name of the listener, as in `wss: 443`. The default is the port of the listener.
  ports: {}
  nodePorts: {}
  # "Local" keeps the addresses of clients, which bans and the limits for wrong passwords need.
  externalTrafficPolicy: Local
  loadBalancerClass: ""
  loadBalancerSourceRanges: []

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  # The labels by which your Prometheus selects ServiceMonitors.
  labels: {}

# The steps of a node that stops. Kubernetes waits for their sum, and for 5 s more.
shutdown:
  # In a cluster: the node still takes clients, while load balancers notice that it stops.
  delaySeconds: 5
  # Then it disconnects its clients and writes its state. In a cluster it waits for up to half of this time, so that
  # sessions can follow their clients to other nodes.
  timeoutSeconds: 30

probes:
  # A large store may need 20 minutes to be read.
  startup:
    httpGet: { path: /startupz, port: http }
    periodSeconds: 2
    timeoutSeconds: 2
    failureThreshold: 600
  # This takes longer than node.watchdog (1 min), because the watchdog logs what hangs.
  liveness:
    httpGet: { path: /livez, port: http }
    periodSeconds: 10
    timeoutSeconds: 5
    failureThreshold: 9
  # A pod whose store fails is not ready, unless no other pod has a working one.
  readiness:
    httpGet: { path: /readyz, port: http }
    periodSeconds: 5
    timeoutSeconds: 5
    failureThreshold: 2

# The broker refuses new clients at 80 % of the memory limit (node.memory_high_watermark).
resources:
  requests: { cpu: 100m, memory: 256Mi }
  limits: { memory: 1Gi }

# 1000 is the user of the image.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

podAnnotations: {}
podLabels: {}
serviceAccountName: ""
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
# Empty = the nodes of a cluster prefer different machines and zones.
topologySpreadConstraints: []
extraVolumes: []
extraVolumeMounts: []
