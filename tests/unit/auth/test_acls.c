/* ACL entries that name a host or a prefix. */
#include "auth/acls.h"

#include "unit.h"

/* Loads entries for reading, each given as topic, host and permission. */
static struct acls *load(const char *pattern, const char *const entries[][3], int count) {
  struct acls *acls = acls_create(false);
  for (int row = 0; row < count; row++) {
    const char *const values[] = {"topic",         entries[row][0], pattern,        "User:ann",
                                  entries[row][1], "read",          entries[row][2]};
    struct acl_entry entry;
    for (int i = 0; i < ACL_PARTS; i++) entry.parts[i] = slice_text(values[i]);
    acls_add(acls, &entry, false);
  }
  return acls;
}

static enum acl_verdict read_from(const struct acls *acls, const char *topic, const char *address) {
  struct acl_client client = {.principal = "ann", .address = slice_text(address)};
  return acls_evaluate(acls, ACL_TOPIC, slice_text(topic), ACL_READ, &client);
}

static void without_an_address_a_host_never_allows_and_always_denies(void **state) {
  (void)state;
  const char *const entries[][3] = {{"local", "10.0.0.1", "allow"},
                                    {"banned", "*", "allow"},
                                    {"banned", "10.0.0.1", "deny"},
                                    {"open", "*", "allow"}};
  struct acls *acls = load("literal", entries, 4);
  assert_int_equal(read_from(acls, "local", "10.0.0.1"), ACL_ALLOWS);
  assert_int_equal(read_from(acls, "local", ""), ACL_DENIES);
  assert_int_equal(read_from(acls, "banned", "10.0.0.2"), ACL_ALLOWS);
  assert_int_equal(read_from(acls, "banned", ""), ACL_DENIES);
  assert_int_equal(read_from(acls, "open", ""), ACL_ALLOWS);
  acls_close(acls);
}

static void every_prefix_of_a_name_applies(void **state) {
  (void)state;
  const char *const entries[][3] = {
      {"team.secret", "*", "deny"}, {"team.", "*", "allow"}, {"tear.", "*", "deny"}};
  struct acls *acls = load("prefixed", entries, 3);
  assert_int_equal(read_from(acls, "team.", ""), ACL_ALLOWS);
  assert_int_equal(read_from(acls, "team.secre", ""), ACL_ALLOWS);
  assert_int_equal(read_from(acls, "team.secrets", ""), ACL_DENIES);
  assert_int_equal(read_from(acls, "team", ""), ACL_NO_ENTRY);
  assert_int_equal(read_from(acls, "tear.drop", ""), ACL_DENIES);
  acls_close(acls);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(without_an_address_a_host_never_allows_and_always_denies),
      cmocka_unit_test(every_prefix_of_a_name_applies),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
