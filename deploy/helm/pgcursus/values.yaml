# README.md explains how these values fit together. This chart does not install PostgreSQL.
# After a change to this file, run `make docs`, which generates values.schema.json.

# The number of brokers, or auto to leave it to `kubectl scale` or an autoscaler.
replicas: 3

image:
  # Required. Build the image from the project's Dockerfile, and push it to your registry.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

database:
  # Required. A Secret with a libpq connection string or URI. A connection pooler must use session mode.
  existingSecret: ""
  key: dsn
  # A Secret or a ConfigMap with the CA of PostgreSQL's certificate. With one, sslmode defaults to verify-full.
  ca:
    existingSecret: ""
    existingConfigMap: ""
    key: ca.crt

configCheck:
  # Run `pgcursusd check-config` in a Job before each installation and upgrade, with the new image and Secrets.
  # Turn it off only if the brokers' Secrets are created together with the release, as by a parent chart, or if an
  # injected sidecar keeps Jobs from completing.
  enabled: true
  # The Job fails after this time, for example because the image or a Secret does not exist.
  activeDeadlineSeconds: 120

migration:
  # Migrate the schema in an init container of each broker's pod. Otherwise the brokers do so when they start.
  enabled: false
  # That container's connection string, for a user with more privileges than the brokers'. Empty: as in `database`.
  existingSecret: ""
  key: dsn

auth:
  # Whether clients must authenticate. Without it, every client is an administrator.
  # Turning it off later needs a second step; see README.md. This is also the default of config.require_metrics_auth.
  enabled: true
  # A Secret whose key users.yaml is a list for the setting sasl_users.
  # Empty: the chart generates one with the users admin and metrics-scraper.
  # Supply one if a tool renders the chart without cluster access (helm template, Argo CD): each rendering would
  # generate new passwords.
  existingSecret: ""

tls:
  # A Secret of type kubernetes.io/tls, for all client listeners and the HTTP port. Empty: no TLS.
  existingSecret: ""

tieredStorage:
  # s3://BUCKET/PREFIX, for the history of tiered topics. Empty: tiered storage is off.
  url: ""
  # The http:// or https:// URL of an S3-compatible store. Empty: Amazon S3.
  endpoint: ""
  # Empty: us-east-1, unless the platform sets AWS_REGION.
  region: ""
  # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  existingSecret: ""
  # For a web identity instead of keys: the chart creates a ServiceAccount for the brokers with these annotations,
  # such as eks.amazonaws.com/role-arn.
  serviceAccountAnnotations: {}

# Any setting by its name; see docs/reference/settings.md. Settings that contain passwords, or that the chart derives
# from other values, are rejected.
config:
  log_format: json

# false: a Deployment, whose brokers all advertise the address of a Service.
# true: a StatefulSet, whose brokers each advertise their own address. Requires Kubernetes 1.28.
# An upgrade cannot change this while the brokers exist.
perBrokerAddresses: false

# The Service for clients inside the cluster. It also has the HTTP port, 9080.
service:
  port: 9000
  annotations: {}

# A second listener, for clients outside the cluster. With perBrokerAddresses, each broker has its own Service, and
# {index} in advertise, nodePort and annotations stands for the broker's number, starting at 0.
external:
  enabled: false
  # Whether to accept this listener without tls.existingSecret, for example behind a proxy that terminates TLS.
  allowPlaintext: false
  # The HOST:PORT under which clients reach the Service.
  advertise: ""
  # The addresses or CIDR ranges of load balancers that send PROXY protocol headers.
  proxyProtocolFrom: []
  service:
    type: LoadBalancer
    port: 9000
    # Empty: Kubernetes chooses one.
    nodePort: ""
    # Local preserves the clients' addresses, for networkPolicy.externalFrom and for ACLs.
    externalTrafficPolicy: Local
    annotations: {}

networkPolicy:
  enabled: true
  # The peers that may connect to each port. The default is the pods of the release's namespace.
  clientsFrom:
    - podSelector: {}
  # The REST API, the schema registry, the console and the metrics. Add Prometheus if it runs in another namespace.
  httpFrom:
    - podSelector: {}
  # Required with external.enabled.
  externalFrom: []
  # Egress rules, for PostgreSQL, an OAuth issuer, the object store and STS. DNS is added.
  # Empty: egress is not restricted.
  egress: []

serviceMonitor:
  enabled: false
  interval: 15s
  # More fields of the endpoint. The default basicAuth is that of the generated user metrics-scraper, so
  # auth.existingSecret requires your own. With tls.existingSecret, the default tlsConfig trusts that Secret's
  # certificate and expects the Service's name, RELEASE-pgcursus.NAMESPACE.svc.
  endpoint: {}
  labels: {}

# These apply to the brokers, their init container and the Job.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
serviceAccountName: ""
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile:
    type: RuntimeDefault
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
