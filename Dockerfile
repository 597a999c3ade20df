# Two images, described in docs/operations/installing.md#docker:
#
#   docker build --tag pgcursus .                                    the broker and the CLI
#   docker build --tag pgcursus-standalone --target standalone .     the same with PostgreSQL, for evaluation and tests

FROM mambaorg/micromamba:2 AS micromamba

# The base is Debian 12, because the standalone image's volumes need its PostgreSQL 15. GCC 16 comes from conda-forge.
FROM debian:12-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends \
      ca-certificates make binutils libc6-dev pkg-config \
      libev-dev libpq-dev libssl-dev zlib1g-dev liblz4-dev libsnappy-dev libzstd-dev \
      libjson-c-dev libpcre2-dev uthash-dev libyaml-dev libmicrohttpd-dev libisal-dev \
      libcjose-dev libcurl4-openssl-dev libexpat1-dev librdkafka-dev esbuild node-react node-react-dom \
    && rm -rf /var/lib/apt/lists/*
COPY --from=micromamba /bin/micromamba /usr/local/bin/
WORKDIR /src
COPY tools tools
# In a layer of its own, so that a changed source file does not download the compiler again.
RUN tools/find-compiler
COPY Makefile ./
COPY VERSION ./
COPY broker broker
COPY client client
COPY console console
COPY sql sql
# Added to the Makefile's compiler flags.
ARG CFLAGS=
RUN make -j"$(nproc)" CFLAGS="$CFLAGS" build && strip build/pgcursusd build/pgcursus

FROM debian:12-slim AS broker
RUN apt-get update && apt-get install -y --no-install-recommends \
      libev4 libpq5 libssl3 zlib1g liblz4-1 libsnappy1v5 libzstd1 libjson-c5 libpcre2-8-0 libyaml-0-2 libmicrohttpd12 libisal2 \
      libcjose0 libcurl4 libexpat1 librdkafka1 ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --no-create-home --shell /usr/sbin/nologin pgcursus
COPY --from=build /src/build/pgcursusd /src/build/pgcursus /usr/local/bin/
COPY --from=build /src/build/pgcursus.sql /usr/local/share/pgcursus/
USER pgcursus
# The broker starts only with PGCURSUS_ENABLE_SASL or PGCURSUS_ALLOW_UNAUTHENTICATED, because it cannot know on which
# addresses its ports are published.
ENV PGCURSUS_LISTEN=*:9000 PGCURSUS_HTTP=*:9080
EXPOSE 9000 9080
STOPSIGNAL SIGTERM
# The check starts no child process: the broker is PID 1, and would inherit it without reaping it.
HEALTHCHECK --interval=5s --timeout=3s --start-period=2m --retries=3 CMD ["bash", "-c", \
  "exec 3<>/dev/tcp/127.0.0.1/9080 && printf 'GET /ready HTTP/1.0\\r\\n\\r\\n' >&3 && read -r _ status _ <&3 && [ $status = 200 ]"]
ENTRYPOINT ["pgcursusd"]

FROM broker AS standalone
USER root
ENV PATH=/usr/lib/postgresql/15/bin:$PATH PGDATA=/var/lib/pgcursus/data PGHOST=/tmp PGUSER=pgcursus PGDATABASE=pgcursus
RUN mkdir /etc/postgresql-common && echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf \
    && apt-get update && apt-get install -y --no-install-recommends postgresql-15 \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o pgcursus -g pgcursus /var/lib/pgcursus
COPY deploy/standalone/pgcursus-standalone /usr/local/bin/
USER pgcursus
ENV PGCURSUS_ADVERTISE=localhost:9000 PGCURSUS_CONSOLE_URL=http://localhost:9080
EXPOSE 5432
VOLUME /var/lib/pgcursus
ENTRYPOINT ["pgcursus-standalone"]

# The last stage is the default target.
FROM broker
