/* Splitting connection strings into hosts. */
#include <unistd.h>

#include "db/hosts.h"
#include "unit.h"

/* Returns the hosts of a connection string, separated by spaces. */
static char *list_hosts(const char *conninfo, const char *preferred, int64_t *timeout_ms) {
  struct db_hosts hosts;
  db_hosts_find(&hosts, conninfo, "test", 5000);
  db_hosts_prefer(&hosts, preferred);
  char *text = NULL;
  size_t size = 0;
  FILE *stream = open_memstream(&text, &size);
  for (unsigned i = 0; i < hosts.count; i++) {
    char *name = db_host_name(&hosts.list[i]);
    fprintf(stream, "%s%s", i ? " " : "", name);
    free(name);
  }
  fclose(stream);
  *timeout_ms = hosts.timeout_ms;
  db_hosts_release(&hosts);
  return text;
}

static void check(const char *conninfo, const char *preferred, const char *want, int64_t want_ms) {
  int64_t timeout_ms;
  char *got = list_hosts(conninfo, preferred, &timeout_ms);
  CHECK(conninfo, strcmp(got, want) == 0);
  CHECK(conninfo, timeout_ms == want_ms);
  free(got);
}

static int clear_environment(void **state) {
  (void)state;
  static const char *const names[] = {"PGHOST", "PGHOSTADDR", "PGPORT", "PGSERVICE",
                                      "PGCONNECT_TIMEOUT"};
  for (size_t i = 0; i < sizeof names / sizeof *names; i++) unsetenv(names[i]);
  return 0;
}

static void a_host_list_is_split(void **state) {
  (void)state;
  check("host=127.0.0.1 port=7", NULL, "127.0.0.1,127.0.0.1,7", 5000);
  check("host=127.0.0.1,127.0.0.2 port=7", NULL, "127.0.0.1,127.0.0.1,7 127.0.0.2,127.0.0.2,7",
        5000);
  check("postgresql://u@127.0.0.1:1,%2Ftmp:2/d", NULL, "127.0.0.1,127.0.0.1,1 /tmp,,2", 5000);
  check("host=a,b hostaddr=10.0.0.1,10.0.0.2 port=1,2", NULL, "a,10.0.0.1,1 b,10.0.0.2,2", 5000);
  check("hostaddr=10.0.0.1,10.0.0.2 port=1,2", NULL, ",10.0.0.1,1 ,10.0.0.2,2", 5000);
}

static void every_spelling_of_a_list_is_split(void **state) {
  (void)state;
  const char *both = "127.0.0.1,127.0.0.1,7 127.0.0.2,127.0.0.2,7";
  check("postgresql://127.0.0.1,127.0.0.2/d", NULL, "127.0.0.1,127.0.0.1, 127.0.0.2,127.0.0.2,",
        5000);
  check("postgresql://127.0.0.1:7,127.0.0.2/d", NULL, "127.0.0.1,127.0.0.1,7 127.0.0.2,127.0.0.2,",
        5000);
  check("postgresql:///d?host=127.0.0.1,127.0.0.2&port=7", NULL, both, 5000);
  check("host=127.0.0.1,127.0.0.2 hostaddr='' port=7", NULL, both, 5000);
  check("host=127.0.0.1,127.0.0.2 hostaddr=,127.0.0.2 port=7", NULL, both, 5000);
  check("host=127.0.0.1,127.0.0.2 port=7 target_session_attrs=prefer-standby", NULL, both, 5000);
  check("host=127.0.0.1,127.0.0.2 port=''", NULL, "127.0.0.1,127.0.0.1, 127.0.0.2,127.0.0.2,",
        5000);
  check("host='' hostaddr=10.0.0.1,10.0.0.2 port=7", NULL, ",10.0.0.1,7 ,10.0.0.2,7", 5000);
  check("host=,127.0.0.1 port=7", NULL, ",,7 127.0.0.1,127.0.0.1,7", 5000);
}

static void expect_option(PGconn *pg, const char *keyword, const char *value) {
  PQconninfoOption *options = PQconninfo(pg), *option = options;
  while (strcmp(option->keyword, keyword) != 0) option++;
  assert_string_equal(option->val, value);
  PQconninfoFree(options);
}

static void libpq_gets_one_host_and_all_other_options(void **state) {
  (void)state;
  struct db_hosts hosts;
  setenv("PGPORT", "7", 1); /* libpq does not use it for an empty element */
  db_hosts_find(&hosts, "postgresql://u:a%27%5C%20b@%2Fmissing1,%2Fmissing2/d", "test", 5000);
  PGconn *pg = db_hosts_start(&hosts, 1);
  expect_option(pg, "host", "/missing2");
  expect_option(pg, "port", "");
  expect_option(pg, "password", "a'\\ b");
  expect_option(pg, "dbname", "d");
  PQfinish(pg);
  db_hosts_release(&hosts);
}

static void an_unsplittable_string_is_passed_to_libpq_whole(void **state) {
  (void)state;
  check("dbname=d", NULL, ",,", 5000);
  check("host=127.0.0.1,127.0.0.2 port=1,2,3", NULL, ",,", 5000);
  check("host=a hostaddr=10.0.0.1,10.0.0.2", NULL, ",,", 5000);
  check("not a connection string", NULL, ",,", 5000);
}

static void the_environment_and_service_files_are_honoured(void **state) {
  (void)state;
  setenv("PGHOST", "127.0.0.1,127.0.0.2", 1);
  setenv("PGCONNECT_TIMEOUT", "3", 1);
  check("port=7", NULL, "127.0.0.1,127.0.0.1,7 127.0.0.2,127.0.0.2,7", 3000);
  char path[] = "/tmp/pgcursus-service-XXXXXX";
  int file = mkstemp(path);
  assert_true(file >= 0);
  dprintf(file, "[here]\nhostaddr=10.0.0.1,10.0.0.2\nport=1,2\nhost=a,b\nconnect_timeout=4\n");
  close(file);
  setenv("PGSERVICEFILE", path, 1);
  check("service=here", NULL, "a,10.0.0.1,1 b,10.0.0.2,2", 4000);
  unlink(path);
  unsetenv("PGSERVICEFILE");
}

static void connect_timeout_overrides_the_default(void **state) {
  (void)state;
  check("host=127.0.0.1 port=7 connect_timeout=1", NULL, "127.0.0.1,127.0.0.1,7", 1000);
  check("host=127.0.0.1 port=7 connect_timeout=0", NULL, "127.0.0.1,127.0.0.1,7", 5000);
}

static void the_preferred_host_moves_to_the_front(void **state) {
  (void)state;
  const char *three = "hostaddr=10.0.0.1,10.0.0.2,10.0.0.3 port=7";
  check(three, ",10.0.0.3,7", ",10.0.0.3,7 ,10.0.0.1,7 ,10.0.0.2,7", 5000);
  check(three, ",10.0.0.1,7", ",10.0.0.1,7 ,10.0.0.2,7 ,10.0.0.3,7", 5000);
  check(three, ",10.0.0.9,7", ",10.0.0.1,7 ,10.0.0.2,7 ,10.0.0.3,7", 5000);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup(a_host_list_is_split, clear_environment),
      cmocka_unit_test_setup(every_spelling_of_a_list_is_split, clear_environment),
      cmocka_unit_test_setup(libpq_gets_one_host_and_all_other_options, clear_environment),
      cmocka_unit_test_setup(an_unsplittable_string_is_passed_to_libpq_whole, clear_environment),
      cmocka_unit_test_setup(the_environment_and_service_files_are_honoured, clear_environment),
      cmocka_unit_test_setup(connect_timeout_overrides_the_default, clear_environment),
      cmocka_unit_test_setup(the_preferred_host_moves_to_the_front, clear_environment),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
