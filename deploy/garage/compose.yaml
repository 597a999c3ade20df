# Adds an S3 server (Garage) to compose.yaml, and gives it to the brokers for tiered storage. In the root of the
# source tree:
#
#   docker compose --file compose.yaml --file deploy/garage/compose.yaml up --build
#
# The server has one node and fixed keys, so it is for evaluation. Query engines on the host reach it on port 3900.

services:
  garage:
    image: dxflrs/garage:v2.3.0
    command: [/garage, server, --single-node, --default-bucket]
    environment:
      GARAGE_DEFAULT_BUCKET: pgcursus
      GARAGE_DEFAULT_ACCESS_KEY: &key-id GK000000000000000000000000
      GARAGE_DEFAULT_SECRET_KEY: &secret-key "0000000000000000000000000000000000000000000000000000000000000000"
      # The default logs every request.
      RUST_LOG: warn
    ports:
      - "127.0.0.1:3900:3900"
    volumes:
      - ./deploy/garage/garage.toml:/etc/garage.toml:ro
      - garage-data:/var/lib/garage
    healthcheck:
      test: ["CMD", "/garage", "bucket", "info", "pgcursus"]
      interval: 2s
      timeout: 3s
      retries: 30
    restart: unless-stopped

  broker:
    environment:
      PGCURSUS_REMOTE_STORAGE_URL: s3://pgcursus/history
      PGCURSUS_REMOTE_STORAGE_ENDPOINT: http://garage:3900
      AWS_REGION: us-east-1
      AWS_ACCESS_KEY_ID: *key-id
      AWS_SECRET_ACCESS_KEY: *secret-key
      # Records are offloaded within seconds of their local retention, instead of minutes.
      PGCURSUS_LOG_RETENTION_CHECK_INTERVAL_MS: "1000"
    depends_on:
      garage:
        condition: service_healthy

volumes:
  garage-data:
