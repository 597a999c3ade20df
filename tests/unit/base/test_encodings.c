/* Base64, hex, percent-encoding, UTF-8 and timestamps. */
#include "base/base64.h"
#include "base/hex.h"
#include "base/percent.h"
#include "base/text.h"
#include "base/timestamp.h"
#include "unit.h"

static const uint8_t uuid[16] = {0xFB, 0xFF, 0xFE, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};

static void only_the_lenient_decoder_accepts_white_space_and_misplaced_padding(void **state) {
  (void)state;
  static const struct {
    const char *text;
    int strict, lenient; /* the length, or -1 */
  } cases[] = {{"", 0, 0},      {"YWJj", 3, 3},      {"YWI=", 2, 2},         {"YQ==", 1, 1},
               {"YQ", -1, -1},  {"YW-j", -1, -1},    {"Y Jj", -1, -1},       {"Y=Jj", -1, 3},
               {"====", -1, 1}, {"    YWJj", -1, 3}, {"YWJj\n\n\n\n", -1, 3}};
  struct arena arena = {0};
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    struct slice text = slice_text(cases[i].text);
    uint8_t bytes[6];
    size_t length;
    assert_int_equal(base64_decode(text, &arena, &length) ? (int)length : -1, cases[i].strict);
    assert_int_equal(base64_decode_lenient(text, bytes), cases[i].lenient);
  }
  arena_release(&arena);
}

static void uuids_have_a_hex_and_a_base64_form(void **state) {
  (void)state;
  char hex[HEX_UUID_SIZE], base64[BASE64_UUID_SIZE];
  assert_string_equal(hex_format_uuid(hex, uuid), "fbfffe03-0405-0607-0809-0a0b0c0d0e0f");
  base64_format_uuid(base64, uuid);
  assert_string_equal(base64, "-__-AwQFBgcICQoLDA0ODw");
}

static void hex_and_percent_encoding_append_to_a_buffer(void **state) {
  (void)state;
  struct buffer out = {0};
  hex_append(&out, slice_of(uuid + 2, 2));
  percent_append(&out, "/a-._~ %\xc3\xa9", "/");
  percent_append(&out, "/", "");
  assert_true(slice_equals_text(buffer_slice(&out), "fe03/a-._~%20%25%C3%A9%2F"));
  buffer_release(&out);
}

static void code_points_take_one_to_four_bytes(void **state) {
  (void)state;
  static const uint32_t code_points[] = {0x7F, 0x80, 0x7FF, 0x800, 0xFFFF, 0x10000, 0x10FFFF};
  uint8_t text[32];
  size_t length = 0;
  for (size_t i = 0; i < sizeof code_points / sizeof *code_points; i++) {
    length += text_encode_utf8(text + length, code_points[i]);
  }
  assert_true(slice_equals_text(slice_of(text, length),
                                "\x7f\xc2\x80\u07FF\u0800\xef\xbf\xbf\U00010000\xf4\x8f\xbf\xbf"));
}

static void timestamps_have_the_digits_of_their_unit(void **state) {
  (void)state;
  char text[TIMESTAMP_SIZE];
  assert_string_equal(timestamp_format(text, 1136214245, TIMESTAMP_SECONDS),
                      "2006-01-02T15:04:05Z");
  assert_string_equal(timestamp_format(text, 7, TIMESTAMP_US), "1970-01-01T00:00:00.000007Z");
  assert_string_equal(timestamp_format(text, -1, TIMESTAMP_MS), "1969-12-31T23:59:59.999Z");
  assert_string_equal(timestamp_format(text, -62135596800, TIMESTAMP_SECONDS),
                      "0001-01-01T00:00:00Z");
  assert_string_equal(timestamp_format(text, INT64_MAX, TIMESTAMP_MS),
                      "292278994-08-17T07:12:55.807Z");
  assert_string_equal(timestamp_format(text, INT64_MAX, TIMESTAMP_SECONDS), "");
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(only_the_lenient_decoder_accepts_white_space_and_misplaced_padding),
      cmocka_unit_test(uuids_have_a_hex_and_a_base64_form),
      cmocka_unit_test(hex_and_percent_encoding_append_to_a_buffer),
      cmocka_unit_test(code_points_take_one_to_four_bytes),
      cmocka_unit_test(timestamps_have_the_digits_of_their_unit),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
