#!/usr/bin/env python3
"""Two equal, positive results of count_unnotified_writes() prove that no write from SQL became visible in between."""

from sessions import Session, create_topic, equal, finish, ok, psql

psql(create_topic("t", "_partitions => 1"))
psql("SELECT pgcursus.create_bucket('b')")

with Session() as broker, Session() as application:

    def count(known):
        return int(broker.run(f"SELECT count_unnotified_writes({known})"))

    known = count(0)
    for name, write in {"publish_now": "publish_now('t', 'k', 'v')", "kv_put": "kv_put('b', 'k', 'v')"}.items():
        ok(known > 0 and count(known) == known, f"the_count_is_steady_before_{name}", known)
        application.run(f"SELECT {write}")
        before, known = known, count(known)
        ok(known not in (0, before), f"{name}_changes_the_count", known)
        application.run(f"BEGIN; SELECT {write}")
        equal((count(known), count(0)), (0, 0), f"there_is_no_count_until_{name}_commits")
        application.run("COMMIT")
        known = count(0)

finish()
