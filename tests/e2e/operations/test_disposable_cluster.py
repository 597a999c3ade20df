"""The tests' own PostgreSQL clusters, whose transaction IDs are about to wrap around."""

import pytest

from harness import sql

pytestmark = pytest.mark.gate

FIRST_NORMAL_XID = 3


def test_a_cluster_starts_when_its_transaction_ids_have_just_wrapped_around(make_cluster):
    cluster = make_cluster(autovacuum="off")
    next_xid = "SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint % (2 ^ 32)::bigint"
    remaining = 2**32 - int(sql(cluster.dsn, next_xid)[0][0])
    sql(cluster.dsn, "SELECT pg_current_xact_id();" * remaining)
    cluster.stop()
    cluster.start()
    assert sql(cluster.dsn, next_xid) == [[str(FIRST_NORMAL_XID)]]
