"""The page of brokers and standbys."""

from api_client import Api
from deployment import port_of_dsn
from harness import metric_of, sql, wait_until


def test_brokers_and_a_synchronous_standby_are_listed(browser, pair, start_broker):
    dsn = pair.create_database()
    first = start_broker(dsn, broker_id="first")
    second = start_broker(dsn, broker_id="second")
    browser.open(first)
    browser.click("Brokers")
    browser.see("2 of 2 brokers up, 1 standby", "first · this broker", second.listen, "streaming\tsynchronous")
    with second.client() as client:
        client.call("CREATE", topic="traffic", partitions=1)

        def shows_the_traffic_of_the_second_broker():
            client.publish("traffic", "record", acks="all")
            client.consume("traffic")
            found = Api(first).get("/overview")
            idle, busy = (
                [row.get(name) for name in ("clients", "records_in", "records_out")] for row in found["brokers"]
            )
            return idle == [0, 0, 0] and all(busy) and found["history"]["records_out"][-1] == busy[2]

        wait_until(shows_the_traffic_of_the_second_broker, every=0.2)
        browser.see(f"{second.listen}\tup\t{Api(first).get('/session')['version']}\t1\t")
        browser.check_page("brokers")
    second.kill()
    browser.see("1 of 2 brokers up", "down")


def test_standby_reads_and_their_fallbacks_are_shown(browser, pair, start_broker):
    dsn = pair.create_database()
    broker = start_broker(dsn, read_from_standbys=True, standby_read_timeout_ms=600000, tail_cache_bytes=0)
    browser.open(broker)
    browser.click("Brokers")
    standby = f"127.0.0.1:{port_of_dsn(pair.standby.dsn)}"
    browser.see(f"{standby}\tready")
    with broker.client() as client:
        client.call("CREATE", topic="replayed", partitions=1)
        client.publish("replayed", "early", acks="all")
        served = f'pgcursus_standby_reads_total{{standby="{standby}",result="served"}}'
        wait_until(lambda: client.consume("replayed").records and metric_of(broker, served), what="a read")
        sql(pair.standby.dsn, "SELECT pg_wal_replay_pause()")
        wait_until(lambda: sql(pair.standby.dsn, "SELECT pg_get_wal_replay_pause_state()") == [["paused"]])
        client.publish("replayed", "late", acks="all")
        wait_until(lambda: client.consume_all("replayed") and broker.metric("pgcursus_standby_lag_records"), what="lag")
    browser.see("Where reads went", "Standby behind: ")
    browser.check_page("standby-reads")
