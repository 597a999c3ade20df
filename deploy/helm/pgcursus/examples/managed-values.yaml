# Brokers for a managed database, with a migration role, TLS, and a load balancer for each broker. README.md lists the
# Secrets and the ConfigMap that must exist.
database:
  existingSecret: pgcursus-database
  ca:
    existingConfigMap: provider-ca

migration:
  enabled: true
  existingSecret: pgcursus-database-owner

tls:
  existingSecret: pgcursus-tls

config:
  # 400 GiB. Set a limit even if the volume grows automatically.
  max_storage_bytes: 429496729600

perBrokerAddresses: true
external:
  enabled: true
  advertise: "broker-{index}.events.example.com:9000"
  service:
    annotations:
      external-dns.alpha.kubernetes.io/hostname: "broker-{index}.events.example.com"

networkPolicy:
  externalFrom:
    - ipBlock: {cidr: 10.0.0.0/8}
  httpFrom:
    - podSelector: {}
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
  egress:
    - to:
        - ipBlock: {cidr: 10.20.0.0/24}  # the database's subnet
      ports:
        - port: 5432

serviceMonitor:
  enabled: true
