# Prometheus for compose.yaml. The alerts require the job name "pgcursus".
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: pgcursus
    # With http_use_tls, add scheme and tls_config. With require_metrics_auth, add basic_auth.
    # Scrape every broker directly; the load balancer would reach only one.
    dns_sd_configs:
      - names: [broker]
        type: A
        port: 9080
        refresh_interval: 5s
