#!/usr/bin/env python3
"""Who hears the nodes' notifications: sessions of nodes, of both releases during an upgrade, and no stranger."""

import os
import sys

from sessions import Session, equal, finish, ok

with Session() as sender, Session() as node, Session() as old_node, Session() as stranger:
    sender.run("CREATE ROLE news_stranger")
    stranger.run("SET ROLE news_stranger")
    for session in (old_node, stranger):  # what releases listened to before the channel had a secret name
        session.run("LISTEN pgcursus_control; LISTEN pgcursus_append")
    node.run("SELECT listen_to_news()")

    def heard(session):
        return [
            line.split('payload "')[1].split('"')[0]
            for line in session.run("SELECT 1").splitlines()
            if "payload" in line
        ]

    sender.run("SELECT announce('control', 'topic a'); SELECT announce('append', 'x 1:0=1')")
    equal(heard(node), ["topic a", "x 1:0=1"], "a_node_hears_both_kinds")
    equal(heard(stranger), [], "a_stranger_hears_nothing")
    answer = stranger.run("NOTIFY pgcursus_control, 'stream x 1 0 t g'; SELECT pgcursus.listen_to_news()")
    ok("permission denied" in answer, "nor_may_it_ask_for_the_channel", answer)
    equal(heard(node), [], "and_nobody_listens_to_it")
    equal(
        sender.run(
            "SELECT count(*) FROM pg_stat_activity a, cluster_settings s WHERE a.query LIKE '%' || s.channel || '%'"
        ),
        "0",
        "the_name_stands_in_no_statement",
    )

    old_node.run("SELECT register_node('old', 'host:1')")
    node.run("SELECT register_listening_node('new', 'host:2')")
    heard(node), heard(old_node)
    sender.run("SELECT announce('control', 'topic b')")
    equal((heard(node), heard(old_node)), (["topic b"], ["topic b"]), "an_old_node_is_told_too")
    old_node.run("SELECT unregister_node('old')")
    heard(node), heard(old_node)
    sender.run("SELECT announce('control', 'topic c')")
    equal((heard(node), heard(old_node)), (["topic c"], []), "until_it_has_gone")
    sender.run("DROP ROLE news_stranger")
finish()
