# One member of a PostgreSQL cluster of three under Patroni. Adapt the addresses, paths and memory sizes; the other
# members differ in `name` and the two `connect_address`es. `make cluster` and the fault checker run this file.
#
# Passwords come from the environment: PATRONI_SUPERUSER_PASSWORD, PATRONI_REPLICATION_PASSWORD,
# PATRONI_REWIND_PASSWORD, and PATRONI_RESTAPI_USERNAME with PATRONI_RESTAPI_PASSWORD.
#
# Brokers connect to all members:
#
#   host=db1,db2,db3 dbname=events user=pgcursus target_session_attrs=read-write sslmode=verify-full

scope: events
name: db1

restapi:
  listen: 0.0.0.0:8008
  connect_address: db1:8008

etcd3:
  hosts: etcd1:2379,etcd2:2379,etcd3:2379

# Patroni copies this section to etcd when it creates the cluster. Afterwards, change it with `patronictl edit-config`.
bootstrap:
  dcs:
    # A failover begins at most `ttl` seconds after the primary has failed. Keep loop_wait + 2 * retry_timeout
    # within it. Patroni accepts no ttl below 20.
    ttl: 20
    loop_wait: 1
    retry_timeout: 5
    # While etcd is unavailable, the primary continues as long as it reaches all other members.
    failsafe_mode: true
    # acks=all means committed on every standby that is in sync, and only such a standby is promoted. If both standbys
    # fail, acks=all waits for one; without strict mode it would continue on the primary alone.
    synchronous_mode: true
    synchronous_mode_strict: true
    # Patroni promotes the synchronous standby that has the most WAL. With a count of 1, the third member may be ahead
    # of the new primary, and acks=all then waits until pg_rewind has repaired it.
    synchronous_node_count: 2
    postgresql:
      use_pg_rewind: true
      # Patroni creates slots on a new primary only in its next cycle, which would delay acks=all after a promotion.
      use_slots: false
      parameters:
        # Up to 20 per broker with the default settings, plus some for administrators and standbys.
        max_connections: 200
        shared_buffers: 4GB
        max_wal_size: 8GB
        # These two keep small writes fast beside bulk ingest.
        min_wal_size: 4GB
        backend_flush_after: 2MB
        # The WAL that is kept for a member that is down. If it misses more, rebuild it with `patronictl reinit`.
        wal_keep_size: 16GB
        checkpoint_timeout: 15min
        wal_compression: lz4
        default_toast_compression: lz4
        # Keep this on, as well as fsync and full_page_writes.
        synchronous_commit: "on"
        # After a promotion, acks=all resumes when the remaining standby has connected to the new primary.
        wal_retrieve_retry_interval: 200ms
        # acks=all waits this long for a standby that has stopped responding.
        wal_receiver_timeout: 5s
        wal_sender_timeout: 5s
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
  data_dir: /var/lib/postgresql/17/events
  bin_dir: /usr/lib/postgresql/17/bin
  pgpass: /var/lib/postgresql/events.pgpass
  authentication:
    superuser:
      username: postgres
    replication:
      username: replicator
    rewind:
      username: rewind
  parameters:
    unix_socket_directories: /var/run/postgresql
    ssl: "on"
    ssl_cert_file: /etc/patroni/server.crt
    ssl_key_file: /etc/patroni/server.key
  pg_hba:
    - local all all peer
    - hostssl replication replicator samenet scram-sha-256
    - hostssl all all samenet scram-sha-256

# Resets the machine if Patroni hangs on the primary, so that it cannot continue beside the new one. `automatic` also
# starts without the device, as in a container; on machines that have one, prefer `required`.
watchdog:
  mode: automatic
  device: /dev/watchdog
  safety_margin: 3
