#!/usr/bin/env python3
"""Brokers receive each other's notifications, and other roles can neither receive nor forge them."""


from sessions import Session, equal, finish, ok

with Session() as sender, Session() as node, Session() as stranger:
    sender.run("CREATE ROLE news_stranger")
    stranger.run("SET ROLE news_stranger")
    stranger.run("LISTEN pgcursus_control; LISTEN pgcursus_append")
    node.run("SELECT listen_for_notifications()")

    def heard(session):
        return [
            line.split('payload "')[1].split('"')[0]
            for line in session.run("SELECT 1").splitlines()
            if "payload" in line
        ]

    sender.run("SELECT notify_brokers('control', 'topic a'); SELECT notify_brokers('append', 'x 1:0=1')")
    equal(heard(node), ["topic a", "x 1:0=1"], "a_node_hears_both_kinds")
    equal(heard(stranger), [], "a_stranger_hears_nothing")
    answer = stranger.run(
        "NOTIFY pgcursus_control, 'stream x 1 0 t g'; SELECT pgcursus_internal.listen_for_notifications()"
    )
    ok("permission denied" in answer, "nor_may_it_ask_for_the_channel", answer)
    equal(heard(node), [], "and_nobody_listens_to_it")
    equal(
        sender.run(
            "SELECT count(*) FROM pg_stat_activity a, cluster_settings s WHERE a.query LIKE '%' || s.channel || '%'"
        ),
        "0",
        "the_name_stands_in_no_statement",
    )

    sender.run("DROP ROLE news_stranger")
finish()
