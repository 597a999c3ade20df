# One member of a Patroni cluster, with the PostgreSQL settings that pgcursus needs. Adapt names, addresses
# and passwords; the other members differ in `name` and the two `connect_address`es. `patroni --validate-config
# patroni.yml` checks it. Brokers connect to all members:
#
#   host=db1,db2,db3 dbname=events user=pgcursus password=... target_session_attrs=read-write

scope: events
name: db1

restapi:
  listen: 0.0.0.0:8008
  connect_address: db1:8008

etcd3:
  hosts: etcd1:2379,etcd2:2379,etcd3:2379

bootstrap:
  dcs:
    ttl: 30
    loop_wait: 5
    retry_timeout: 10
    maximum_lag_on_failover: 1048576
    # With a synchronous standby, acks=all means committed on two servers. Patroni removes a failed standby from
    # synchronous_standby_names, so that producers can continue; topics with min.insync.replicas=2 then reject acks=all
    # until a standby is back. With synchronous_mode_strict, acks=all waits instead, for all topics.
    synchronous_mode: true
    synchronous_mode_strict: false
    postgresql:
      use_pg_rewind: true
      use_slots: true
      parameters:
        # Up to 20 per broker with the default settings, plus some for administrators and standbys.
        max_connections: 200
        shared_buffers: 4GB
        max_wal_size: 8GB
        checkpoint_timeout: 15min
        wal_compression: lz4
        default_toast_compression: lz4
        # Keep this on, as well as fsync and full_page_writes.
        synchronous_commit: "on"
        idle_in_transaction_session_timeout: 10min
        tcp_keepalives_idle: 10
        tcp_keepalives_interval: 5
        tcp_keepalives_count: 3
  initdb:
    - encoding: UTF8
    - locale: C.UTF-8
    - data-checksums

postgresql:
  listen: 0.0.0.0:5432
  connect_address: db1:5432
  data_dir: /var/lib/postgresql/15/events
  bin_dir: /usr/lib/postgresql/15/bin
  authentication:
    superuser:
      username: postgres
      password: change-me
    replication:
      username: replicator
      password: change-me
    rewind:
      username: rewind
      password: change-me
  pg_hba:
    - local all all peer
    - hostssl replication replicator samenet scram-sha-256
    - hostssl all all samenet scram-sha-256

# Resets a frozen primary, so that it cannot resume beside the new one.
watchdog:
  mode: required
  device: /dev/watchdog
  safety_margin: 5
