# Brokers are stateless and interchangeable. This chart does not install PostgreSQL.
replicas: 3

image:
  repository: pgcursus
  tag: "0.1.0"
  pullPolicy: IfNotPresent
  pullSecrets: []

database:
  # A secret with a libpq connection string. Several hosts, for failover:
  #   kubectl create secret generic pgcursus-database --from-literal=dsn='host=db1,db2 dbname=events user=pgcursus
  #     password=... target_session_attrs=read-write'
  # A connection pooler must use session mode.
  existingSecret: pgcursus-database
  key: dsn

# The host:port advertised to clients. Empty: the service's name inside the cluster.
advertise: ""

auth:
  # Whether clients must authenticate. Without it, every client is an administrator.
  enabled: true
  # A secret whose key users.yaml is a list for the setting sasl_users.
  # Empty: the chart generates one with the user admin.
  # Supply one if a tool renders the chart without cluster access (helm template, Argo CD): each rendering would
  # generate a new password.
  existingSecret: ""

networkPolicy:
  enabled: true
  # The peers that may connect to each port. The default is the pods of the release's namespace.
  clientsFrom:
    - podSelector: {}
  # The schema registry, the console and the metrics. Add Prometheus here if it runs in another namespace.
  httpFrom:
    - podSelector: {}

# Any setting by its name; see docs/reference/settings.md.
# This becomes a ConfigMap, so database and sasl_users are rejected.
config:
  log_format: json
  min_insync_replicas: 1

service:
  type: ClusterIP
  port: 9000
  annotations: {}

tls:
  # A secret of type kubernetes.io/tls. Empty: no TLS.
  existingSecret: ""

resources:
  requests:
    cpu: 250m
    memory: 256Mi
  limits:
    memory: 1Gi

# Must exceed secondsBeforeStop plus drain_timeout_ms.
terminationGracePeriodSeconds: 30
# Time for the cluster's load balancers to remove the broker before it stops listening.
secondsBeforeStop: 5

podDisruptionBudget:
  maxUnavailable: 1

podAnnotations: {}
nodeSelector: {}
tolerations: []

serviceMonitor:
  enabled: false
  interval: 15s
  # More fields of the endpoint: scheme and tlsConfig for http_use_tls, basicAuth for require_metrics_auth.
  endpoint: {}
  labels: {}
