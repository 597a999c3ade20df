"""Each key of Cursus's configuration files takes effect, is reported as ignored, or fails with a hint.

A row has the YAML key, the JSON key and a value. The keys are those of Cursus's commits 4373c0a and b9af939.
"""

import json
import subprocess

import pytest

from certificates import CertificateAuthority
from harness import BROKER, SLOWNESS

pytestmark = pytest.mark.gate

EFFECTIVE = [
    ("broker_port", "broker.port", 9001),
    ("health_check_port", "health.check.port", 9081),
    ("enable_exporter", "enable.exporter", False),
    ("exporter_port", "exporter.port", 9100),
    ("log_level", "log_level", "debug"),
    ("log_segment_bytes", "log.segment.bytes", 10485760),
    ("log_segment_roll_ms", "log.segment.roll.ms", 3600000),
    ("log_cleanup_policy", "log.cleanup.policy", "delete,compact"),
    ("log_retention_hours", "log.retention.hours", 24),
    ("log_retention_bytes", "log.retention.bytes", -1),
    ("log_retention_check_interval_ms", "log.retention.check.interval.ms", 60000),
    ("log_compaction_check_interval_ms", "log.compaction.check.interval.ms", 60000),
    ("log_min_cleanable_dirty_ratio", "log.min.cleanable.dirty.ratio", 0.3),
    ("enabled_distribution", "distribution.enabled", False),
    ("advertised_host", "distribution.advertised_host", "broker-1"),
    ("advertised_broker_port", "distribution.advertised_broker_port", 19001),
    ("advertised_client_host", "distribution.advertised_client_host", "broker.example.com"),
    ("min_insync_replicas", "min.insync.replicas", 2),
    ("default_replication_factor", "default.replication.factor", 2),
    ("max_topics", "max.topics", 500),
    ("max_partitions_per_topic", "max.partitions.per.topic", 64),
    ("max_partitions", "max.partitions", 5000),
    ("enable_idempotence", "enable.idempotence", True),
    ("producer_state_ttl_ms", "producer.state.ttl.ms", 1800000),
    ("transactional_id_expiration_ms", "transactional.id.expiration.ms", 86400000),
    ("transaction_timeout_ms", "transaction.timeout.ms", 30000),
    ("consumer_session_timeout_ms", "consumer.session.timeout.ms", 10000),
    ("consumer_heartbeat_check_ms", "consumer.heartbeat.check.ms", 3000),
    (
        "static_consumer_groups",
        "static_consumer_groups",
        [{"name": "billing", "consumer_count": 2, "topics": ["orders"], "topic_partitions": {"orders": 4}}],
    ),
    ("max_client_connections", "max.client.connections", 500),
    ("client_idle_timeout_ms", "client.idle.timeout.ms", 60000),
    ("client_request_timeout_ms", "client.request.timeout.ms", 10000),
    ("max_stream_connections", "max.stream.connections", 500),
    ("stream_timeout", "stream.timeout", "1h30m0s"),
    ("use_tls", "tls.enable", True),
    ("tls_cert_path", "tls.cert_path", "broker.pem"),
    ("tls_key_path", "tls.key_path", "broker.key"),
    ("enable_sasl", "sasl.enable", True),
    ("sasl_users", "sasl.users", [{"principal": "ann", "token": "hunter2", "permissions": ["topic.read", "group"]}]),
]

IGNORED = [
    ("log_dir", "log.dir", "broker-logs"),
    ("disk_flush_batch_size", "disk.flush.batch.size", 500),
    ("disk_flush_interval_ms", "disk.flush.interval.ms", 500),
    ("disk_write_timeout_ms", "disk.write.timeout.ms", 10),
    ("linger_ms", "linger.ms", 50),
    ("batch_size", "batch.size", 10000),  # only in a sample file, and Cursus ignores it too
    ("compression_type", "compression.type", "lz4"),
    ("log_cleanup_interval", "log.cleanup.interval", 60),
    ("log_index_size_bytes", "log.index.size.bytes", 10485760),
    ("log_index_interval_bytes", "log.index.interval.bytes", 4096),
    ("channel_buffer_size", "channel.buffer.size", 8192),
    ("partition_channel_buffer_size", "partition.channel.buffer.size", 20000),
    ("consumer_channel_buffer_size", "consumer.channel.buffer.size", 5000),
    ("broadcast_channel_buffer_size", "broadcast.channel.buffer.size", 10000),
    ("internal_broker_port", "distribution.internal_broker_port", 19000),
    ("raft_port", "distribution.raft.port", 9001),
    ("raft_snapshot_interval_ms", "distribution.raft.snapshot.interval.ms", 120000),
    ("raft_snapshot_threshold", "distribution.raft.snapshot.threshold", 8192),
    ("raft_trailing_logs", "distribution.raft.trailing.logs", 10240),
    ("raft_peers", "distribution.raft.peers", ["broker-2:9001", "broker-3:9001"]),
    ("discovery_port", "distribution.discovery.port", 8000),
    ("static_cluster_members", "distribution.static_cluster_members", ["broker-1-9000@broker-1:9001"]),
    ("bootstrap_cluster", "distribution.bootstrap", True),
    ("bootstrap_sole_voter", "distribution.bootstrap_sole_voter", True),
    ("transaction_coordinator_shards", "transaction.coordinator.shards", 50),
    ("transaction_recovery_batch_size", "transaction.recovery.batch.size", 256),
    ("observation_grpc_port", "observation.grpc.port", 9200),
    ("stream_heartbeat_interval", "stream.heartbeat.interval", "30s"),
    ("stream_commit_interval", "stream.commit.interval", "5s"),
]

# These values ask for a protection that does not exist here.
REJECTED = [
    ("internal_auth_token", "distribution.internal_auth_token", "hunter2"),
    ("internal_auth_token_next", "distribution.internal_auth_token_next", "hunter2"),
    ("internal_auth_generation", "distribution.internal_auth_generation", "2"),
    ("internal_use_tls", "internal_tls.enable", True),
    ("internal_tls_cert_path", "internal_tls.cert_path", "/tls/tls.crt"),
    ("internal_tls_key_path", "internal_tls.key_path", "/tls/tls.key"),
    ("internal_tls_ca_path", "internal_tls.ca_path", "/tls/ca.crt"),
    ("internal_tls_server_name", "internal_tls.server_name", "brokers"),
    ("allow_insecure_cluster_transport", "distribution.allow_insecure_transport", False),
    ("observation_grpc_principal", "observation.grpc.principal", "observer"),
    ("observation_grpc_auth_token", "observation.grpc.auth_token", "hunter2"),
]


def check_config(*arguments, **variables):
    command = [BROKER, "check-config", *arguments]
    return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=60 * SLOWNESS)


@pytest.fixture(params=["yaml", "json"])
def check_rows(request, tmp_path):
    """A function that writes rows to a file of one format, and checks that file."""
    path = tmp_path / f"config.{request.param}"

    def check(rows):
        if request.param == "json":
            path.write_text(json.dumps({key: value for _, key, value in rows}, indent="\t"))
        else:
            path.write_text("".join(f"{key}: {json.dumps(value)}\n" for key, _, value in rows))
        return check_config("--config", path)

    return check


def test_a_setting_with_a_counterpart_takes_effect(check_rows, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    certificate, key = CertificateAuthority(tmp_path).issue("broker")
    certificate.rename("broker.pem")
    key.rename("broker.key")
    done = check_rows(EFFECTIVE)
    assert done.returncode == 0, done.stderr
    assert "# warning" not in done.stdout
    lines = [line.partition("  # file ") for line in done.stdout.splitlines()]
    from_file = dict(setting.split(": ", 1) for setting, found, _ in lines if found)
    assert set(from_file) == {name for name, _, _ in EFFECTIVE}
    for name, _, value in EFFECTIVE:
        if not isinstance(value, list):
            assert from_file[name].strip('"') == json.dumps(value).strip('"')


def test_a_setting_without_a_meaning_is_reported(check_rows):
    unprotected = [(name, key, not value if isinstance(value, bool) else "") for name, key, value in REJECTED]
    done = check_rows(IGNORED + unprotected)
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("does not apply to pgcursus and is ignored") == len(IGNORED + unprotected)


@pytest.mark.parametrize("row", REJECTED, ids=lambda row: row[0])
def test_a_request_for_protection_fails_with_a_hint(check_rows, row):
    done = check_rows([row])
    assert done.returncode != 0
    assert "is not supported. Hint: " in done.stderr and "hunter2" not in done.stderr


@pytest.mark.parametrize("flag", ["--internal-use-tls", "--internal-tls", "--raft-tls", "--disk-encryption"])
def test_a_security_flag_without_a_value_is_not_ignored(flag):
    assert check_config(flag).returncode != 0


@pytest.mark.parametrize("variable", ["USE_TLS", "ENABLE_SASL"])
def test_a_security_variable_of_the_helm_chart_is_not_ignored(variable):
    assert f"Set PGCURSUS_{variable}" in check_config(**{variable: "true"}).stderr
    assert check_config(**{variable: "false"}).returncode == 0
    assert check_config(**{variable: "true", f"PGCURSUS_{variable}": "false"}).returncode == 0
