/* The table of topic configs, and the validation of values. */
#include "topic/topic_configs.h"

#include "unit.h"

static const char *check(struct arena *arena, const char *name, const char *value) {
  return topic_config_check(topic_config_find(slice_text(name)), slice_text(value), arena);
}

static void every_config_is_classified_and_accepts_its_default(void **state) {
  (void)state;
  struct arena arena = {0};
  for (unsigned i = 0; i < topic_config_count; i++) {
    const struct topic_config *config = &topic_configs[i];
    assert_ptr_equal(topic_config_find(slice_text(config->name)), config);
    assert_in_range(config->effect, TOPIC_CONFIG_ENFORCED, TOPIC_CONFIG_STORAGE_ONLY);
    assert_true(config->effect == TOPIC_CONFIG_ENFORCED || config->column == NULL);
    assert_int_equal(config->effect == TOPIC_CONFIG_DEFAULT_ONLY, config->hint != NULL);
    assert_null(check(&arena, config->name, config->initial));
  }
  arena_release(&arena);
}

static void values_are_parsed_as_kafka_parses_them(void **state) {
  (void)state;
  static const char *const valid[][2] = {
      {"cleanup.policy", "compact, delete"},     {"cleanup.policy", ""},
      {"retention.ms", " 9223372036854775807 "}, {"min.cleanable.dirty.ratio", "1e-2"},
      {"remote.storage.enable", "FALSE"},        {"compression.zstd.level", "-5"}};
  static const char *const invalid[][2] = {{"cleanup.policy", ","},
                                           {"cleanup.policy", "compact,"},
                                           {"retention.ms", "-2"},
                                           {"retention.ms", ""},
                                           {"retention.ms", "9223372036854775808"},
                                           {"retention.ms", "00000000000000000000000000000000001"},
                                           {"segment.bytes", "2147483648"},
                                           {"min.compaction.lag.ms", "-1"},
                                           {"max.compaction.lag.ms", "0"},
                                           {"min.cleanable.dirty.ratio", "nan"},
                                           {"min.cleanable.dirty.ratio", "0x0.8"},
                                           {"min.cleanable.dirty.ratio", "1.1"},
                                           {"preallocate", "yes"},
                                           {"message.format.version", "\xff"}};
  struct arena arena = {0};
  for (size_t i = 0; i < sizeof valid / sizeof *valid; i++)
    assert_null(check(&arena, valid[i][0], valid[i][1]));
  for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
    assert_non_null(check(&arena, invalid[i][0], invalid[i][1]));
  arena_release(&arena);
}

static void an_error_names_the_config_and_the_value(void **state) {
  (void)state;
  struct arena arena = {0};
  assert_string_equal(check(&arena, "segment.ms", "0"),
                      "invalid value \"0\" for topic config \"segment.ms\": "
                      "expected an integer between 1 and 9223372036854775807");
  assert_string_equal(check(&arena, "remote.storage.enable", "true"),
                      "unsupported value \"true\" for topic config \"remote.storage.enable\": "
                      "tiered storage is not supported");
  arena_release(&arena);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(every_config_is_classified_and_accepts_its_default),
      cmocka_unit_test(values_are_parsed_as_kafka_parses_them),
      cmocka_unit_test(an_error_names_the_config_and_the_value),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
