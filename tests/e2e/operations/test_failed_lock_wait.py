"""A session-level partition lock must not outlive the lock wait that acquired it."""

import concurrent.futures

import pytest

from harness import SqlSession, sql, wait_until

# PostgreSQL keeps a session-level lock that is granted just as the statement times out or is cancelled.
FAIL_ONCE_AFTER_LOCKING = """
CREATE SEQUENCE public.waits;
CREATE SEQUENCE public.leaks;
ALTER FUNCTION pgcursus_internal.await_partition RENAME TO real_await_partition;
CREATE FUNCTION pgcursus_internal.await_partition(_log_id bigint, _partition int) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER AS $$
DECLARE
  _was_free boolean;
BEGIN
  PERFORM nextval('public.leaks') FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'advisory';
  _was_free := pgcursus_internal.real_await_partition(_log_id, _partition);
  IF nextval('public.waits') = 1 THEN
    RAISE lock_not_available;
  END IF;
  RETURN _was_free;
END $$"""


@pytest.mark.slow
def test_a_wait_that_fails_after_the_grant_releases_the_lock(start_broker, database):
    broker = start_broker(database)
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    sql(database, FAIL_ONCE_AFTER_LOCKING)
    with broker.client() as client, concurrent.futures.ThreadPoolExecutor(1) as pool, SqlSession(database) as holder:
        holder.run("BEGIN; SELECT pgcursus.publish_now('t', 'k', 'held')")
        blocked = pool.submit(client.publish, "t", "x", 0)
        waits = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
        wait_until(lambda: sql(database, waits) == [["1"]], what="the lock wait")
        holder.run("COMMIT")
        assert blocked.result()["last_offset"] == 1
    assert sql(database, "SELECT w.is_called, l.is_called FROM public.waits w, public.leaks l") == [["t", "f"]]
