# The defaults are for production. docs/guides/kubernetes.md shows what to set before the first installation.

image:
  # Required: the repository to which you have pushed the image.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  pullSecrets: []

# The number of brokers. Partitions have three replicas, so the fourth broker gives the cluster room to heal.
# 1 installs a trial without replication, which cannot grow later.
replicas: 4

# The first 3 or 5 brokers vote in the metadata quorum. The number cannot change after the first installation.
voters: 3

# The volume of each broker. Kubernetes refuses to change these values later.
storage:
  size: 100Gi
  # The default is the cluster's default StorageClass.
  className: ""

# Spreads the brokers over zones, and sets broker.rack to each broker's zone.
zones:
  enabled: true
  # Before Kubernetes 1.35, a pod does not learn its zone. List the names of each zone's nodes then, with * as a wildcard:
  #   eu-west-1a: ["ip-10-0-1-*"]
  nodes: {}

# TLS on the ports for clients and brokers, SCRAM-SHA-512 and ACLs. This cannot change after the first installation.
security:
  enabled: true
  # Required: a Secret with ca.crt, and with the brokers' key and certificate in tls-combined.pem.
  tlsSecret: ""
  # Required: a Secret with one key for each user, whose value is the password. The super user `admin` must be among them.
  usersSecret: ""

# Copies everything to a bucket, from which a lost cluster or a deleted topic can be restored.
remoteStorage:
  enabled: true
  # Required: s3://bucket/prefix
  url: ""
  # The default is Amazon's S3.
  endpoint: ""
  region: ""
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Leave it out if serviceAccountName has a web identity.
  secret: ""
  # The bucket has all records that are older than this.
  uploadIntervalMs: 60000

# Further broker configs, such as `log.retention.hours: 720`.
config: {}

# An upgrade that changes or drops a config about retention, compaction or the bucket is refused, unless it is named here.
allowChanging: []

# Only brokers reach the port for brokers, and only metrics.namespace reaches the HTTP port.
networkPolicy:
  enabled: true

metrics:
  # The namespace of Prometheus.
  namespace: monitoring
  # These two need the Prometheus Operator.
  podMonitor: false
  alerts: false
  # The labels by which your Prometheus selects PodMonitors and PrometheusRules.
  labels: {}

console:
  enabled: false
  # Required with security: a Secret with the console's key and certificate in tls-combined.pem.
  tlsSecret: ""
  # The URL at which browsers reach the console through a proxy.
  url: ""
  readOnly: false
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 1Gi}

# With security, the schema registry needs the user `registry` in security.usersSecret.
registry:
  enabled: false
  # Required with security: a Secret with the registry's key and certificate in tls-combined.pem.
  tlsSecret: ""
  replicas: 2
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 512Mi}

# The remaining values apply to the brokers' pods.
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}
# Keeps two brokers from sharing a node.
onePerNode: true
serviceAccountName: ""
podAnnotations: {}

# These apply to all pods.
nodeSelector: {}
tolerations: []
podSecurityContext:
  runAsNonRoot: true
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
