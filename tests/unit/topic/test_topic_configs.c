/* The generated table of topic configs, and their encoding. */
#include "topic/topic_configs.h"

#include "unit.h"

static void the_table_has_every_kind_of_row(void **state) {
  (void)state;
  const struct topic_config *type = topic_config_find(slice_text("message.timestamp.type"));
  assert_int_equal(type->effect, TOPIC_CONFIG_ENFORCED);
  assert_int_equal(type->type, TOPIC_CONFIG_STRING);
  assert_string_equal(type->initial, "CreateTime");
  assert_string_equal(type->remark, "log.message.timestamp.type");
  assert_int_equal(topic_config_find(slice_text("errors.deadletterqueue.group.enable"))->effect,
                   TOPIC_CONFIG_DEFAULT_ONLY);
  assert_int_equal(topic_configs[topic_config_count - 1].effect, TOPIC_CONFIG_STORAGE_ONLY);
  assert_null(topic_config_find(slice_text("no.such.config")));
}

static void only_text_is_encoded(void **state) {
  (void)state;
  struct arena arena = {0};
  struct buffer members = {0};
  assert_null(topic_config_append(&members, slice_text("a\""), slice_text("1"), &arena));
  assert_null(topic_config_append(&members, slice_text("b"), slice_of(NULL, 0), &arena));
  assert_non_null(topic_config_append(&members, slice_text("c"), slice_text("\xff"), &arena));
  assert_non_null(topic_config_append(&members, slice_of("d\0", 2), slice_text("1"), &arena));
  assert_slice_text(topic_config_end(&members, &arena), "{\"a\\\"\":\"1\",\"b\":null}");
  arena_release(&arena);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(the_table_has_every_kind_of_row),
      cmocka_unit_test(only_text_is_encoded),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
