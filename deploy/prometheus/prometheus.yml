# Prometheus for compose.yaml.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: pgcursus
    # With http_use_tls, add scheme and tls_config. Without allow_unauthenticated, add basic_auth.
    # Scrape every broker directly; the load balancer would reach only one.
    dns_sd_configs:
      - names: [broker]
        type: A
        port: 9080
        refresh_interval: 5s
    # The alerts and the dashboard tell installations apart by this label. Give each database's brokers another value.
    relabel_configs:
      - {target_label: pgcursus_installation, replacement: compose}
