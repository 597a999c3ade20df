# The topology of `make cluster` in containers: three PostgreSQL servers under Patroni, three etcd members, three
# brokers and HAProxy. Clients connect to port 9000, and the console is at http://localhost:9080. In this directory:
#
#   docker compose up --build --wait
#   docker compose exec db1 patronictl list
#   docker compose kill db2                    a failover, if db2 is the leader
#   docker compose start db2                   it returns as a standby
#
# docs/operations/high-availability.md#patroni has the details.

name: pgcursus-cluster

x-etcd: &etcd
  image: pgcursus-patroni
  pull_policy: never
  user: etcd
  command:
    - sh
    - -c
    - >-
      exec etcd --name=$$(hostname) --data-dir=/var/lib/etcd/data
      --initial-cluster=etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
      --listen-peer-urls=http://0.0.0.0:2380 --initial-advertise-peer-urls=http://$$(hostname):2380
      --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://$$(hostname):2379
      --auto-compaction-retention=1h
  healthcheck:
    test: ["CMD", "curl", "--fail", "--silent", "http://127.0.0.1:2379/health"]
    interval: 3s
    start_period: 2m
  init: true
  restart: unless-stopped

x-patroni: &patroni
  image: pgcursus-patroni
  pull_policy: never
  command:
    - sh
    - -c
    - >-
      PATRONI_NAME=$$(hostname) PATRONI_RESTAPI_CONNECT_ADDRESS=$$(hostname):8008
      PATRONI_POSTGRESQL_CONNECT_ADDRESS=$$(hostname):5432 exec patroni /etc/patroni/config.d
  environment:
    PGCURSUS_DB_PASSWORD: &password ${PGCURSUS_DB_PASSWORD:-pgcursus}
    PATRONI_SUPERUSER_PASSWORD: *password
    PATRONI_REPLICATION_PASSWORD: *password
    PATRONI_REWIND_PASSWORD: *password
    PATRONI_RESTAPI_USERNAME: patroni
    PATRONI_RESTAPI_PASSWORD: *password
  volumes_from: ["files:ro"]
  depends_on:
    files: {condition: service_completed_successfully}
    etcd1: {condition: service_healthy}
    etcd2: {condition: service_healthy}
    etcd3: {condition: service_healthy}
  healthcheck:
    test: ["CMD", "curl", "--fail", "--silent", "http://127.0.0.1:8008/health"]
    interval: 3s
    start_period: 5m
  shm_size: 256mb
  init: true
  stop_grace_period: 30s
  restart: unless-stopped

services:
  # Has the files that the database servers share, and generates their self-signed certificate at the first start.
  files:
    build: .
    image: pgcursus-patroni
    working_dir: /etc/patroni
    command:
      - sh
      - -c
      - >-
        [ -s certificate/server.crt ] ||
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 3650 -subj /CN=pgcursus-cluster
        -addext subjectAltName=DNS:db1,DNS:db2,DNS:db3 -keyout key/server.key -out certificate/server.crt
    volumes:
      - ./patroni.yml:/etc/patroni/config.d/1-patroni.yml:ro
      - ./patroni.compose.yml:/etc/patroni/config.d/2-compose.yml:ro
      - ./create-database.sql:/etc/patroni/create-database.sql:ro
      - certificate:/etc/patroni/certificate
      - key:/etc/patroni/key

  etcd1:
    <<: *etcd
    hostname: etcd1
    volumes: ["etcd1:/var/lib/etcd"]
  etcd2:
    <<: *etcd
    hostname: etcd2
    volumes: ["etcd2:/var/lib/etcd"]
  etcd3:
    <<: *etcd
    hostname: etcd3
    volumes: ["etcd3:/var/lib/etcd"]

  db1:
    <<: *patroni
    hostname: db1
    ports:
      - "127.0.0.1:15431:5432"
    volumes: ["db1:/var/lib/postgresql"]
  db2:
    <<: *patroni
    hostname: db2
    ports:
      - "127.0.0.1:15432:5432"
    volumes: ["db2:/var/lib/postgresql"]
  db3:
    <<: *patroni
    hostname: db3
    ports:
      - "127.0.0.1:15433:5432"
    volumes: ["db3:/var/lib/postgresql"]

  # The remaining services are those of the top-level compose.yaml, with another database.
  migrate:
    extends: {file: ../../compose.yaml, service: migrate}
    environment:
      PGCURSUS_DATABASE: &owner >-
        host=db1,db2,db3 dbname=pgcursus user=pgcursus target_session_attrs=read-write
        sslmode=verify-full sslrootcert=/etc/pgcursus/database/server.crt
    volumes: ["certificate:/etc/pgcursus/database:ro"]
    depends_on: !override
      db1: {condition: service_healthy}
      db2: {condition: service_healthy}
      db3: {condition: service_healthy}

  broker-login:
    extends: {file: ../../compose.yaml, service: broker-login}
    image: pgcursus-patroni
    pull_policy: never
    command: [*owner]
    volumes: ["certificate:/etc/pgcursus/database:ro"]

  broker:
    extends: {file: ../../compose.yaml, service: broker}
    environment:
      PGCURSUS_DATABASE: >-
        host=db1,db2,db3 dbname=pgcursus user=pgcursusd target_session_attrs=read-write
        sslmode=verify-full sslrootcert=/etc/pgcursus/database/server.crt
      PGCURSUS_READ_FROM_STANDBYS: "true"
    volumes: ["certificate:/etc/pgcursus/database:ro"]
    deploy:
      replicas: 3

  haproxy:
    extends: {file: ../../compose.yaml, service: haproxy}

# The same range as in the top-level compose.yaml, which explains it.
networks:
  default:
    ipam:
      config:
        - subnet: ${PGCURSUS_NETWORK:-172.29.90}.0/24
          ip_range: ${PGCURSUS_NETWORK:-172.29.90}.128/25
          gateway: ${PGCURSUS_NETWORK:-172.29.90}.1

volumes:
  broker-login:
  certificate:
  key:
  etcd1:
  etcd2:
  etcd3:
  db1:
  db2:
  db3:
