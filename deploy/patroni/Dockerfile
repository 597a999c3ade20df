# Patroni, PostgreSQL and etcd from Debian's packages, for compose.yaml in this directory.
# Debian 12's Patroni can lose acknowledged commits: see docs/operations/high-availability.md#install-patroni.
FROM debian:13-slim
RUN mkdir /etc/postgresql-common && echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf \
    && apt-get update \
    && apt-get install -y --no-install-recommends patroni python3-etcd postgresql-17 etcd-server openssl curl \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o postgres -g postgres /etc/patroni/certificate /etc/patroni/key
ENV PATRONICTL_CONFIG_FILE=/etc/patroni/config.d
USER postgres
CMD ["patroni", "/etc/patroni/config.d"]
