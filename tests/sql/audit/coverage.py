"""No administrative change can miss the audit log, or be attributed to the broker instead of its client."""

import json
import re

from sessions import ROOT, equal, finish, psql

# Functions that write records, offsets, memberships or the broker's own bookkeeping. Add a function here only if no
# administrator would look for its calls in the audit log.
DATA_PLANE = set("""
    abort_overdue_transactions abort_srwv_transaction acknowledge add_crs2_transaction_offsets
    add_srwv_transaction_write add_transaction_offsets advance_high_watermarks append append_batch_now append_events
    append_in_transactions append_many append_now append_stream append_to_object append_to_stream append_transactional
    append_batch_to_stream append_stream_batch save_snapshot_as store_snapshot
    begin_console_session begin_next_transaction begin_object begin_srwv_transaction begin_transaction broker_number
    begin_deletions begin_transfer check_remote_store compare_remote_objects finish_deletions finish_offload finish_upload
    accept_deliveries cancel_job cancel_jobs cancel_jobs_as change_job_as clean_queues expire_job_states run_job_now
    expire_job_history
    show_groups show_queues check_clock
    cancel_delayed cancel_delayed_as change_bucket change_key change_key_at_revision check_log_epoch connector_effects
    check_outbox_delay claim_push
    classic_group_join_member classic_group_record_heartbeat classic_group_remove_members classic_group_sync_late
    classic_group_sync_member clean_transactions commit_group_offsets commit_offset commit_offset_as
    commit_offsets commit_srwv_transaction compact_logs consume consume_as consumer_group_heartbeat delete_object
    deliver_due_records drain_outbox end_console_session end_producer_transaction end_transaction
    end_batch end_transaction_and_bump enqueue_record enqueue_record_batch expire_audit_events expire_buckets
    expire_dead_brokers expire_delegation_tokens expire_group_members expire_groups expire_producers
    expire_published_keys expire_srwv_transactions expire_transactional_ids extend fail_overdue_connector
    find_unreplicated finish_object hold_high_watermarks isolate join_group keep_group_offsets kv_delete kv_purge kv_put
    leave_group maintain_storage_tables nack_record notify_brokers object_append object_append_as object_begin
    object_begin_as object_delete object_delete_as object_finish object_finish_as object_put object_put_as postpone
    publish publish_batch publish_batch_now publish_many publish_many_as publish_now publish_rows put_object
    queue_worker_acquire queue_worker_settle
    record_audit_events record_heartbeats register_broker register_configured_group register_group reject
    relay_held_records relay_outbox relay_outbox_records run_relay release remove_objects remove_old_logs retain_logs retry
    run_connector_step save_object_part save_snapshot settle_receipts share_member_acknowledge share_member_acquire
    share_member_heartbeat share_member_release store_topic_defaults streams_group_heartbeat sync_group
    table_rows_statement take take_as take_table_rows terminate_overdue_connectors terminate_stalled_sessions
    kv_listen kv_listen_as listen listen_as trim_unnotified_writes
    maintain release_disk_reserve report_failed_write store_housekeeping_settings
    transaction_status trim_buckets trim_offset_commits report_broker_activity unregister_broker wake_listeners
    wake_limited_queues prepare_outbox stage_change stage_truncation rights_snapshot user_change_snapshot
""".split())

# A data-plane call reaches audit() through these only in rare cases. The broker does not log the event.
SIDE_EFFECTS = {"dead_letter_topic", "end_overdue", "require_acls", "require_authentication", "store_broker_limits"}

functions = json.loads(
    psql(
        """
    SELECT json_agg(json_build_object(
             'name', p.proname, 'body', regexp_replace(p.prosrc, '--[^\\n]*', '', 'g'),
             'is_callable', p.pronamespace = 'pgcursus'::regnamespace
                            OR EXISTS (SELECT FROM aclexplode(p.proacl) a WHERE a.grantee <> p.proowner)))
      FROM pg_proc p WHERE p.pronamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)"""
    )
)
bodies = {}
for function in functions:
    bodies[function["name"]] = bodies.get(function["name"], "") + function["body"]
# String literals are skipped, because error hints name functions.
callees = {name: set(re.findall(r"'[^']*'|(\w+)\(", body)) & set(bodies) for name, body in bodies.items()}


def callers_of(names, ignoring=frozenset()):
    """`names` and every function that calls one of them, directly or not."""
    found = set(names)
    while more := {name for name in bodies if callees[name] & found} - found - ignoring:
        found |= more
    return found


WRITE = r"\b(INSERT INTO|DELETE FROM|TRUNCATE|MERGE INTO|UPDATE \w+( \w+)?\s+SET|(CREATE|DROP) TRIGGER)\b"
writing = callers_of(name for name, body in bodies.items() if re.search(WRITE, body))
audited = callers_of({"audit"}, ignoring=SIDE_EFFECTS)
unaudited = {function["name"] for function in functions if function["is_callable"]} & writing - audited
unaudited -= {name for name in SIDE_EFFECTS if "audit" in callees[name]}
equal(sorted(unaudited - DATA_PLANE), [], "a_function_that_writes_is_audited_or_listed_as_data_plane")
equal(sorted(DATA_PLANE & audited), [], "no_data_plane_function_is_audited")

marked, calling = set(), set()
for path in (ROOT / "broker").rglob("*.c"):
    for name, definition in re.findall(r"CONTROL_STATEMENT\(\s*(\w+),(.*?)\);", path.read_text(), re.S):
        if set(re.findall(r"(\w+)\(", re.sub(r'"\s+"', "", definition))) & audited:
            calling.add(name)
        if ".audit =" in definition:
            marked.add(name)
equal("topic_delete" in calling, True, "the_statements_are_found")
equal(sorted(calling ^ marked), [], "exactly_the_statements_that_reach_audit_pass_their_client")
finish()
