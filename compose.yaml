# PostgreSQL, two brokers, and HAProxy in front of them. Clients connect to port 9000, those of SQL to 15432;
# the console is at http://localhost:9080, HAProxy's page on 8404.
#
#   docker compose up --build
#   docker compose up --build --scale broker=4        more brokers: HAProxy finds them by name
#   docker compose --profile monitoring up --build    Prometheus on 9090, Grafana with the dashboard on 3000
#   docker compose -f compose.yaml -f deploy/garage/compose.yaml up --build    an S3 server for tiered storage
#
#   psql postgresql://pgcursus:pgcursus@localhost:15432/pgcursus

name: pgcursus

services:
  postgres:
    image: postgres:15
    environment:
      POSTGRES_DB: pgcursus
      POSTGRES_USER: pgcursus
      POSTGRES_PASSWORD: ${PGCURSUS_DB_PASSWORD:-pgcursus}
      # The locale determines the encoding of a new database, which must be UTF8.
      LANG: C.UTF-8
    # docs/operations/sizing.md explains these settings. bench/kafka reads them from here.
    command:
      - postgres
      - --max_connections=200
      - --shared_buffers=256MB
      - --max_wal_size=4GB
      - --min_wal_size=1GB
      - --backend_flush_after=2MB
    ports:
      - "127.0.0.1:${PGCURSUS_DB_PORT:-15432}:5432"
    volumes:
      - postgres-data:/var/lib/postgresql/data
    healthcheck:
      # Use TCP: during its first initialization, PostgreSQL listens only on its Unix socket.
      test: ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", "pgcursus", "-d", "pgcursus"]
      interval: 2s
      timeout: 3s
      retries: 30
    shm_size: 256mb
    # Without init, PostgreSQL is PID 1. It inherits orphaned processes, such as a timed-out health check, mistakes
    # their exit for a backend crash, and restarts.
    init: true
    stop_grace_period: 30s
    restart: unless-stopped

  # These two run as the superuser at every start, so that the brokers need only the role pgcursus_broker.
  migrate:
    image: pgcursus
    pull_policy: never
    command: [migrate, --replace-brokers]
    environment:
      PGCURSUS_DATABASE: host=postgres dbname=pgcursus user=pgcursus
      PGPASSWORD: ${PGCURSUS_DB_PASSWORD:-pgcursus}
    healthcheck:
      disable: true
    depends_on:
      postgres:
        condition: service_healthy

  broker-login:
    image: postgres:15
    entrypoint: [psql, --file=/broker-login.sql]
    user: root  # owns the volume
    environment:
      PGHOST: postgres
      PGUSER: pgcursus
      PGPASSWORD: ${PGCURSUS_DB_PASSWORD:-pgcursus}
      BROKER_SERVICE_FILE: &service-file /etc/pgcursus/login/pg_service.conf
    volumes:
      - ./deploy/postgres/broker-login.sql:/broker-login.sql:ro
      - broker-login:/etc/pgcursus/login
    depends_on:
      migrate:
        condition: service_completed_successfully

  broker:
    build:
      context: .
      target: broker
    image: pgcursus
    environment:
      PGCURSUS_DATABASE: host=postgres dbname=pgcursus user=pgcursusd
      # The random password that broker-login has generated.
      PGSERVICEFILE: *service-file
      PGSERVICE: broker
      PGCURSUS_NO_MIGRATE: "true"
      # A broker of a newer version waits for the migration; see docs/operations/upgrades.md.
      PGCURSUS_REPLACE_BROKERS: "true"
      PGCURSUS_ENABLE_SASL: ${PGCURSUS_ENABLE_SASL:-false}
      # The ports below are published on 127.0.0.1 only. Remove this setting if you publish them on another address.
      PGCURSUS_ALLOW_UNAUTHENTICATED: "true"
      # Clients on the host connect through HAProxy, which passes on their addresses. Other containers in this
      # network connect to broker:9001.
      PGCURSUS_LISTEN: ""
      PGCURSUS_LISTENERS: >-
        [{name: outside, address: "*:9000", advertise: "${PGCURSUS_ADVERTISE:-localhost:9000}",
        proxy_protocol_from: "${PGCURSUS_NETWORK:-172.29.90}.2"},
        {name: inside, address: "*:9001", advertise: "broker:9001"}]
      # Users reach the console through HAProxy.
      PGCURSUS_CONSOLE_URL: http://localhost:9080
    volumes:
      - broker-login:/etc/pgcursus/login:ro
    depends_on:
      broker-login:
        condition: service_completed_successfully
    deploy:
      replicas: 2
    stop_grace_period: 15s
    restart: unless-stopped

  haproxy:
    image: haproxy:2.8
    networks:
      default:
        ipv4_address: ${PGCURSUS_NETWORK:-172.29.90}.2
    depends_on:
      broker:
        condition: service_healthy
    ports:
      - "127.0.0.1:9000:9000"
      - "127.0.0.1:9080:9080"
      - "127.0.0.1:8404:8404"
    volumes:
      - ./deploy/haproxy/compose.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro
    healthcheck:
      test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/8404"]
      interval: 5s
      timeout: 3s
    # The image's default signal waits for all clients to disconnect.
    stop_signal: SIGTERM
    restart: unless-stopped

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v2.53.0
    ports:
      - "127.0.0.1:9090:9090"
    volumes:
      - ./deploy/prometheus:/etc/prometheus:ro
      - prometheus-data:/prometheus
    restart: unless-stopped

  grafana:
    profiles: [monitoring]
    image: grafana/grafana:11.1.0
    environment:
      # The port is bound to localhost, so anonymous read access is enabled.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/pgcursus.json
    ports:
      - "127.0.0.1:3000:3000"
    volumes:
      - ./deploy/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./deploy/grafana/pgcursus.json:/var/lib/grafana/dashboards/pgcursus.json:ro
    restart: unless-stopped

# The brokers accept PROXY protocol headers only from HAProxy, which therefore has a fixed address. If this range is in
# use, set PGCURSUS_NETWORK to the first three numbers of another.
networks:
  default:
    ipam:
      config:
        - subnet: ${PGCURSUS_NETWORK:-172.29.90}.0/24
          ip_range: ${PGCURSUS_NETWORK:-172.29.90}.128/25
          gateway: ${PGCURSUS_NETWORK:-172.29.90}.1

volumes:
  broker-login:
  postgres-data:
  prometheus-data:
