#include "pgcursus.h"
#include "unit.h"

static struct pgcursus_assigned items[2];
static size_t count;

static bool parse(const char *text) {
  return pgcursus_parse_assignment(pgcursus_text(text), items, 2, &count);
}

static void both_separators_and_topics_are_understood(void **state) {
  (void)state;
  static const char *const texts[] = {"OK assignments=[0,12,3]",
                                      "OK member=[a assignments=[0 12 3] resumed=true",
                                      "OK topic_assignments=a:P0,b=c:P12,d:P3 resumed=true"};
  for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
    assert_true(parse(texts[i]));
    assert_int_equal(count, 3);
    assert_int_equal(items[1].partition, 12);
  }
  assert_int_equal(items[1].topic.length, 3);
  assert_memory_equal(items[1].topic.data, "b=c", 3);
  assert_int_equal(pgcursus_ok_field(pgcursus_text(texts[1]), "member").length, 2);
}

static void an_assignment_may_be_empty(void **state) {
  (void)state;
  assert_true(parse("OK assignments=[]") && count == 0);
  assert_true(parse("OK topic_assignments=") && count == 0);
}

static void a_malformed_list_is_an_error(void **state) {
  (void)state;
  static const char *const texts[] = {"",
                                      "OK",
                                      "OK assignments=",
                                      "OK assignments=0,1",
                                      "OK assignments=[0 1",
                                      "OK assignments=[0;1]",
                                      "OK assignments=[0,1 2]",
                                      "OK assignments=[0,,1]",
                                      "OK assignments=[0,]",
                                      "OK assignments=[-1]",
                                      "OK assignments=[2147483648]",
                                      "OK topic_assignments=a",
                                      "OK topic_assignments=a:0",
                                      "OK topic_assignments=:P0",
                                      "OK topic_assignments=a:P"};
  for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
    if (parse(texts[i])) fail_msg("\"%s\" was accepted", texts[i]);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(both_separators_and_topics_are_understood),
      cmocka_unit_test(an_assignment_may_be_empty),
      cmocka_unit_test(a_malformed_list_is_an_error),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
