/* The broker registry's warning about max_connections. */
#include "cluster/broker_registry.h"

#include "base/report.h"
#include "capture.h"
#include "db_fixture.h"
#include "net/endpoint.h"
#include "unit.h"

static int in_use = 10; /* connections of all clients */

static void commit(PGresult *rows) {
  db_fixture_commit(first_connection, &rows, 1);
}

/* Four brokers, of which the first `alive` are alive. PostgreSQL allows 97 connections. */
static PGresult *list(unsigned alive) {
  PGresult *rows = db_fixture_result(11);
  for (int i = 0; i < 4; i++) {
    const char id[] = {'n', (char)('0' + i), '\0'};
    db_fixture_set_bytes(rows, i, 0, slice_text(id));
    db_fixture_set_bytes(rows, i, 1, slice_text("host:9000"));
    db_fixture_set_int8(rows, i, 2, 0);
    db_fixture_set_int8(rows, i, 3, 0);
    db_fixture_set_bool(rows, i, 4, (unsigned)i < alive);
    db_fixture_set_int4(rows, i, 5, 97);
    db_fixture_set_int4(rows, i, 6, 1);
    db_fixture_set_bytes(rows, i, 8, slice_text("default"));
    db_fixture_set_int4(rows, i, 9, in_use);
    db_fixture_set_int4(rows, i, 10, 1);
  }
  return rows;
}

static const char *logged_with(struct broker_registry *registry, unsigned alive) {
  broker_registry_refresh(registry);
  capture_begin();
  commit(list(alive));
  return capture_end();
}

static void a_warning_is_logged_when_brokers_near_max_connections(void **state) {
  (void)state;
  db_fixture_begin();
  char name[] = "default", advertised[] = "host:9000";
  const struct endpoint endpoint = {.name = name, .advertised = advertised};
  struct broker_registry *registry = broker_registry_open(&(struct broker_registry_options){
      .database = &database, .broker_id = "n0", .endpoints = &endpoint, .sessions = 26});
  db_fixture_connect();
  PGresult *registered = db_fixture_result(1);
  db_fixture_set_bool(registered, 0, 0, true);
  commit(registered);
  commit(list(1));
  commit(db_fixture_result(1)); /* report_broker_activity() */
  assert_string_equal(logged_with(registry, 2), "");
  assert_non_null(strstr(logged_with(registry, 3), "brokers=3 sessions=78 connections=97"));
  assert_string_equal(logged_with(registry, 3), ""); /* logged only once */
  assert_string_equal(logged_with(registry, 2), "");
  assert_non_null(strstr(logged_with(registry, 4), "brokers=4 sessions=104 connections=97"));
  in_use = 96; /* by clients that are not registered brokers */
  assert_non_null(strstr(logged_with(registry, 1), "in_use=96 connections=97"));
  assert_string_equal(logged_with(registry, 1), "");
  in_use = 10;
  assert_string_equal(logged_with(registry, 1), "");
  in_use = 78;
  assert_non_null(strstr(logged_with(registry, 1), "in_use=78 connections=97"));
  broker_registry_close(registry);
  db_fixture_end();
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_warning_is_logged_when_brokers_near_max_connections),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
