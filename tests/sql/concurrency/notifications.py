#!/usr/bin/env python3
"""Brokers receive each other's notifications, and other roles can neither receive nor forge them."""


from sessions import Session, equal, finish, ok

with Session() as sender, Session() as broker, Session() as outsider:
    sender.run("CREATE ROLE unprivileged_listener")
    outsider.run("SET ROLE unprivileged_listener")
    outsider.run("LISTEN pgcursus_control; LISTEN pgcursus_append")
    broker.run("SELECT listen_for_notifications()")

    def received(session):
        return [
            line.split('payload "')[1].split('"')[0]
            for line in session.run("SELECT 1").splitlines()
            if "payload" in line
        ]

    sender.run("SELECT notify_brokers('control', 'topic a'); SELECT notify_brokers('append', 'x 1:0=1')")
    equal(received(broker), ["topic a", "x 1:0=1"], "a_broker_receives_both_notification_types")
    equal(received(outsider), [], "another_role_receives_nothing")
    response = outsider.run(
        "NOTIFY pgcursus_control, 'stream x 1 0 t g'; SELECT pgcursus_internal.listen_for_notifications()"
    )
    ok("permission denied" in response, "another_role_cannot_get_the_channel", response)
    equal(received(broker), [], "brokers_ignore_forged_notifications")
    equal(
        sender.run(
            "SELECT count(*) FROM pg_stat_activity a, cluster_settings s WHERE a.query LIKE '%' || s.channel || '%'"
        ),
        "0",
        "the_channel_name_appears_in_no_statement",
    )

    sender.run("DROP ROLE unprivileged_listener")
finish()
