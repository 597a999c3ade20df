#!/usr/bin/env python3
"""Concurrent uploads to one object: all chunks are kept."""


from sessions import Session, equal, finish, psql, wait_until_blocked

psql("SELECT pgcursus.create_object_store('s')")

with Session() as one, Session() as two, Session() as observer:
    upload = one.run("SELECT pgcursus.object_begin('s', 'a')")
    one.run(f"BEGIN; SELECT pgcursus.object_append({upload}, 'one')")
    two.send(f"SELECT pgcursus.object_append({upload}, 'second')")
    wait_until_blocked(observer, two)
    one.run("COMMIT")
    equal(two.response(), "9", "a_chunk_follows_the_one_it_waited_for")
    one.run(f"BEGIN; SELECT pgcursus.object_append({upload}, '.')")
    two.send(f"SELECT pgcursus.object_finish({upload})")
    wait_until_blocked(observer, two)
    one.run("COMMIT")
    equal(two.response(), "10", "the_last_step_counts_the_chunks_it_waited_for")
    equal(one.run("SELECT pgcursus.text_of(pgcursus.object_get('s', 'a'))"), "onesecond.", "no_chunk_is_lost")
finish()
