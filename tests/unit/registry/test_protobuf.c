/* Protobuf schemas: parsing, normalization and compatibility. */
#include "schema_fixture.h"
#include "unit.h"

#define EXTENDED(type) \
  "syntax='proto2'; message M { extensions 5 to 9; } extend M { optional " type " e = 5; }"

#define PROTO3 "syntax='proto3';"
#define MESSAGE(fields) PROTO3 "message M {" fields "}"
#define OLD_MESSAGE(fields) "message M {" fields "}"
#define SAME_NUMBER(option)                                                         \
  PROTO3                                                                            \
  "import 'google/protobuf/descriptor.proto'; extend google.protobuf.FileOptions {" \
  "int32 a = 5000; int32 b = 5000; } option " option " = 1;"
#define GOOGLE_TYPE(name) "import 'google/type/" name ".proto';"

static void compatibility_follows_the_resolution_rules(void **state) {
  (void)state;
  static const struct reading_case cases[] = {
      {"a field may be added or removed", MESSAGE("string b=2;"), MESSAGE("int32 a=1;"), NULL},
      {"a name does not matter", MESSAGE("int32 b=1;"), MESSAGE("int32 a=1;"), NULL},
      {"same wire encoding", MESSAGE("bool a=1;"), MESSAGE("uint64 a=1;"), NULL},
      {"an enum is a number", MESSAGE("int32 a=1;"), MESSAGE("E a=1; enum E {X=0;}"), NULL},
      {"different wire encoding", MESSAGE("sint32 a=1;"), MESSAGE("int32 a=1;"),
       "M.a: the writer's type, int32, cannot be read as sint32"},
      {"fixed numbers have a size", MESSAGE("fixed32 a=1;"), MESSAGE("fixed64 a=1;"), "fixed64"},
      {"a string is bytes", MESSAGE("bytes a=1;"), MESSAGE("string a=1;"), NULL},
      {"a string may become a list", MESSAGE("repeated string a=1;"), MESSAGE("string a=1;"), NULL},
      {"a number may become a list", MESSAGE("repeated int32 a=1;"), MESSAGE("int32 a=1;"), NULL},
      {"a list of numbers stays one", MESSAGE("int32 a=1;"), MESSAGE("repeated int32 a=1;"),
       "cannot change between"},

      {"a required field must not be added", OLD_MESSAGE("required int32 a=1;"), OLD_MESSAGE(""),
       "M: the reader requires the field a"},
      {"a required field must not be removed", OLD_MESSAGE(""), OLD_MESSAGE("required int32 a=1;"),
       "M.a: the writer requires it"},
      {"a field must not become required", OLD_MESSAGE("required string a=1;"),
       OLD_MESSAGE("optional string a=1;"), "the reader requires it"},

      {"maps compare keys", MESSAGE("map<string,int32> a=1;"), MESSAGE("map<int32,int32> a=1;"),
       "int32, cannot be read as string"},
      {"maps compare values", MESSAGE("map<string,int32> a=1;"), MESSAGE("map<string,int64> a=1;"),
       NULL},
      {"a map is no message", MESSAGE("M a=1;"), MESSAGE("map<int32,M> a=1;"), "a map, cannot be"},

      {"a single field may move into a oneof", MESSAGE("oneof o {int32 a=1; int32 b=2;}"),
       MESSAGE("int32 a=1;"), NULL},
      {"fields that were apart must not exclude each other",
       MESSAGE("oneof o {int32 a=1; int32 b=2;}"), MESSAGE("int32 a=1; int32 b=2;"),
       "the reader's oneof o excludes b together with a"},
      {"a oneof may be renamed", MESSAGE("oneof p {int32 a=1; int32 b=2;}"),
       MESSAGE("oneof o {int32 a=1; int32 b=2;}"), NULL},
      {"a field must not leave a oneof that stays", MESSAGE("oneof o {int32 a=1;}"),
       MESSAGE("oneof o {int32 a=1; int32 b=2;}"), "M.b: it is missing in the reader's oneof o"},
      {"a oneof may be removed", MESSAGE(""), MESSAGE("oneof o {int32 a=1;}"), NULL},
      {"proto3 optional is not a oneof", MESSAGE(""), MESSAGE("optional int32 a=1;"), NULL},

      {"a message must not change", PROTO3 "message N {}", MESSAGE(""),
       "M: the reader does not have this"},
      {"a message within another must not change", MESSAGE(""), MESSAGE("message N {}"),
       "M.N: the reader"},
      {"an enum may be removed", MESSAGE(""), PROTO3 "message M {} enum E {X=0;}", NULL},
      {"messages are compared by field", PROTO3 "message M {N n=1;} message N {int32 a=1;}",
       PROTO3 "message M {N n=1;} message N {string a=1;}", "M.n.a: "},
      {"a field keeps its message", PROTO3 "message M {O n=1;} message N {} message O {}",
       PROTO3 "message M {N n=1;} message N {} message O {}",
       "the writer's message is N, the reader's O"},
      {"a message that is recursive", MESSAGE("M m=1; int32 a=2;"), MESSAGE("M m=1;"), NULL},
      {"the package must not change", PROTO3 "package a; message M {}",
       PROTO3 "package b; message M {}", "the writer's package is \"b\", the reader's \"a\""},
      {"an extension keeps its type", EXTENDED("string"), EXTENDED("int32"),
       "e: the writer's type"},
      {"an extension may change like a field", EXTENDED("int64"), EXTENDED("int32"), NULL},
      {"a field keeps its type as an extension", EXTENDED("string"),
       "syntax='proto2'; message M { optional int32 e = 5; }", "e: the writer's type"},
  };
  check_reading(SCHEMA_PROTOBUF, cases, COUNT(cases));
}

static void invalid_schemas_are_rejected_with_a_reason(void **state) {
  (void)state;
  static const struct parsing_case cases[] = {
      {"all of proto2",
       "package a; message M { required int32 i = 1 [default = -5]; optional float f = 2 [default "
       "= 0.1];"
       "optional string s = 3 [default = 'a\\'b\\n']; optional bytes b = 4 [default = "
       "'\\001\\xff'];"
       "optional E e = 5 [default = RED]; enum E { option allow_alias = true; RED = 1; PINK = 1; "
       "reserved -3 to -1; }"
       "repeated group G = 6 { optional M m = 1; } extensions 100 to 199, 1000 to max; oneof o { "
       "group H = 7 {} double d = 8; }"
       "reserved 20 to 30, 40; reserved 'x', 'y'; }"
       "extend M { optional M n = 100; } service S { option deprecated = true; rpc Do(stream M) "
       "returns (.a.M) { option deprecated = true; } }",
       NULL},
      {"options that imports define",
       PROTO3 "import 'confluent/meta.proto'; message M { int32 a = 1 [(confluent.field_meta) = "
              "{tags: ['PII'], params: {key: 'k' value: 'v'}}]; }",
       NULL},
      {"undefined options", MESSAGE("int32 a=1 [(x.y).z = {/* why */ a: -1 b {c: 'd'}}];"), NULL},
      {"words of the language as names", MESSAGE("int32 message=1; int32 optional=2;"), NULL},
      {"well-known types",
       PROTO3 GOOGLE_TYPE("calendar_period") GOOGLE_TYPE("color") GOOGLE_TYPE("date") GOOGLE_TYPE(
           "datetime") GOOGLE_TYPE("dayofweek") GOOGLE_TYPE("decimal") GOOGLE_TYPE("expr")
           GOOGLE_TYPE("fraction") GOOGLE_TYPE("interval") GOOGLE_TYPE("latlng") GOOGLE_TYPE(
               "money") GOOGLE_TYPE("month") GOOGLE_TYPE("phone_number")
               GOOGLE_TYPE("postal_address") GOOGLE_TYPE("quaternion") GOOGLE_TYPE(
                   "timeofday") "message M {google.type.CalendarPeriod f1=1; google.type.Color "
                                "f2=2; google.type.Date f3=3; google.type.DateTime f4=4; "
                                "google.type.DayOfWeek f5=5; google.type.Decimal f6=6; "
                                "google.type.Expr f7=7; google.type.Fraction f8=8; "
                                "google.type.Interval f9=9; google.type.LatLng f10=10; "
                                "google.type.Money f11=11; google.type.Month f12=12; "
                                "google.type.PhoneNumber f13=13; google.type.PostalAddress f14=14; "
                                "google.type.Quaternion f15=15; google.type.TimeOfDay f16=16;}",
       NULL},
      {"a missing, unused import", PROTO3 "import 'x.proto'; message M {}", NULL},
      {"nothing", "", NULL},
      {"an edition", "edition = '2023';", "line 1: expected proto2 or proto3"},
      {"an unknown statement", PROTO3 "\nmassage M {}", "line 2: expected message, enum"},
      {"no number", PROTO3 "message M {\n int32 a;\n}", "line 2: expected =, found ;"},
      {"a number that is too large", MESSAGE("int32 a=536870912;"), "a number from 1 to 536870911"},
      {"a text that does not end", PROTO3 "import 'x;", "a closing quote on the same line"},
      {"a letter outside ASCII", PROTO3 "option (o) = {a: \xd9\xa4};",
       "expected an ASCII character, found \xd9\xa4"},
      {"a descriptor's range that ends at INT32_MIN",
       "CgFhIhIKAU1KDQgBEICAgID4/////wE=", "found -"},
      {"a body that does not end", PROTO3 "message M {", "found the end"},
      {"a number twice", MESSAGE("int32 a=1; int32 b=1;"), "'a' and 'b' both have the number 1"},
      {"a name twice", MESSAGE("int32 a=1; int32 a=2;"), "has two fields 'a'"},
      {"an extension twice", EXTENDED("int32") "extend M { optional int32 e = 6; }",
       "the extension 'e' is defined twice"},
      {"a type twice", PROTO3 "message M {} message M {}", "the type 'M' is defined twice"},
      {"a type that is not there", MESSAGE("x.N n=1;"),
       "'M' refers to 'x.N', which is defined neither"},
      {"a type of an import that is missing", MESSAGE("google.protobuf.Any a=1;"),
       "google.protobuf.Any"},
      {"a label that is missing", OLD_MESSAGE("int32 a=1;"),
       "expected optional, required or repeated"},
      {"a label that is gone", MESSAGE("required int32 a=1;"), "expected optional or repeated"},
      {"an invalid map key type", MESSAGE("map<double,int32> a=1;"), "the key must be an integer"},
      {"an empty enum", PROTO3 "enum E {}", "enum 'E' has no values"},
      {"base64 that is not a descriptor", "AAAA", "not a valid FileDescriptorProto"},
  };
  check_parsing(SCHEMA_PROTOBUF, cases, COUNT(cases));
}

static void equivalent_schemas_have_one_normal_form(void **state) {
  (void)state;
  static const struct equality_case cases[] = {
      {"spaces and comments", MESSAGE("/* a */ int32 a = 0x1; // b\n ;"), MESSAGE("int32 a=1;"),
       true},
      {"ways to write a name", PROTO3 "package p; message M { p.M m = 1; }",
       PROTO3 "package p; message M { M m = 1; }", true},
      {"the order of fields", MESSAGE("int32 b=2; oneof o {int32 a=1; int32 c=3;}"),
       MESSAGE("oneof o {int32 c=3; int32 a=1;} int32 b=2;"), true},
      {"the order of messages", PROTO3 "message M {} message N {}",
       PROTO3 "message N {} message M {}", false},
      {"ways to write a map", MESSAGE("map<string, M> a_b = 1;"),
       MESSAGE("repeated .M.ABEntry a_b = 1; message ABEntry { option map_entry = true;"
               "string key = 1; M value = 2; }"),
       true},
      {"options whose extensions have one number", SAME_NUMBER("(a)"), SAME_NUMBER("(b)"), false},
      {"ways to write an option", MESSAGE("option deprecated = true; option (a.b) = 1;"),
       MESSAGE("option (a.b)=1; option deprecated=true;"), true},
      {"the usual name in JSON", MESSAGE("int32 a_b=1 [json_name='aB'];"), MESSAGE("int32 a_b=1;"),
       true},
      {"another name in JSON", MESSAGE("int32 a_b=1 [json_name='b'];"), MESSAGE("int32 a_b=1;"),
       false},
      {"options", MESSAGE("int32 a=1 [deprecated=true];"), MESSAGE("int32 a=1;"), false},
      {"undefined options", MESSAGE("int32 a=1 [(x)=1];"), MESSAGE("int32 a=1;"), false},
      {"defaults", OLD_MESSAGE("optional int32 a=1 [default=1];"),
       OLD_MESSAGE("optional int32 a=1;"), false},
      {"presence", MESSAGE("optional int32 a=1;"), MESSAGE("int32 a=1;"), false},
      {"reserved numbers", MESSAGE("reserved 1;"), MESSAGE(""), false},
      {"the order and grouping of reserved numbers", MESSAGE("reserved 9, 3 to 5, 6, 4;"),
       MESSAGE("reserved 3 to 6; reserved 9;"), true},
      {"a gap between reserved numbers", MESSAGE("reserved 3, 5;"), MESSAGE("reserved 3 to 5;"),
       false},
      {"reserved enum numbers", PROTO3 "enum E { Z = 0; reserved 4 to max, 3; }",
       PROTO3 "enum E { Z = 0; reserved 3 to max; }", true},
      {"a gap between reserved enum numbers", PROTO3 "enum E { Z = 0; reserved 3, 5; }",
       PROTO3 "enum E { Z = 0; reserved 3 to 5; }", false},
      {"the order of reserved names", MESSAGE("reserved 'b', 'a';"),
       MESSAGE("reserved 'a'; reserved 'b';"), true},
      {"the order of imports",
       PROTO3
       "import public 'google/protobuf/timestamp.proto'; import 'google/protobuf/any.proto';",
       PROTO3
       "import 'google/protobuf/any.proto'; import public 'google/protobuf/timestamp.proto';",
       true},
      {"the order of enums and their values",
       PROTO3 "enum F { F0 = 0; } enum E { Z = 0; Y = 2; X = -1; }",
       PROTO3 "enum E { Z = 0; X = -1; Y = 2; } enum F { F0 = 0; }", true},
      {"the default of an enum", "enum E { A = 1; B = 2; }", "enum E { B = 2; A = 1; }", false},
      {"the first of several aliases",
       PROTO3 "enum E { option allow_alias = true; Z = 0; A = 1; B = 1; }",
       PROTO3 "enum E { option allow_alias = true; Z = 0; B = 1; A = 1; }", false},
      {"the order of extensions",
       OLD_MESSAGE("extensions 9, 5; extend M { optional int32 b = 9; optional int32 a = 5; }"),
       OLD_MESSAGE("extensions 5, 9; extend M { optional int32 a = 5; } extend M { optional int32 "
                   "b = 9; }"),
       true},
      {"the order of groups in extensions",
       OLD_MESSAGE("extensions 1, 2; extend M { optional group B = 2 {} optional group A = 1 {} }"),
       OLD_MESSAGE("extensions 1, 2; extend M { optional group A = 1 {} optional group B = 2 {} }"),
       false},
      {"the order of services and methods",
       MESSAGE("") "service T {} service S { rpc B(M) returns (M); rpc A(M) returns (M); }",
       MESSAGE("") "service S { rpc A(M) returns (M); rpc B(M) returns (M); } service T {}", true},
  };
  check_equality(SCHEMA_PROTOBUF, cases, COUNT(cases));
}

/* The vectors include schemas both as text and as protoc descriptors. */
static void compatibility_matches_another_registry(void **state) {
  (void)state;
  check_vectors(SCHEMA_PROTOBUF, "protobuf");
}

static void serialized_schemas_are_the_same(void **state) {
  (void)state;
  const char *text = PROTO3
      "package a; import 'google/protobuf/any.proto'; message M { optional int32 a = 1; map<int32, "
      "M> m = 2;"
      "google.protobuf.Any b = 3 [deprecated = true]; oneof o { string s = 4; } }";
  struct schema *schema = parse_schema(SCHEMA_PROTOBUF, text, NULL, 0);
  struct buffer serialized = {0}, normal = {0}, again = {0};
  schema_write_serialized(schema, &serialized);
  schema_write_normal(schema, &normal);
  schema_free(schema);
  buffer_append_u8(&serialized, 0);
  schema = parse_schema(SCHEMA_PROTOBUF, (const char *)serialized.data, NULL, 0);
  schema_write_normal(schema, &again);
  schema_free(schema);
  assert_slices(buffer_slice(&again), buffer_slice(&normal));
  buffer_release(&serialized);
  buffer_release(&normal);
  buffer_release(&again);
}

/* Imported types are compared structurally, regardless of their package. */
static void references_are_resolved(void **state) {
  (void)state;
  const char *old_text =
      "syntax=\"proto3\"; package x; import \"deep.proto\"; message N { y.D d=1; }";
  const char *new_text =
      "syntax=\"proto3\"; package z; import \"deep.proto\"; message N { y.D d=1; int32 a=2; }";
  const struct schema_import imports[] = {
      {slice_text("deep.proto"),
       slice_text("syntax=\"proto3\"; package y; message D { int32 a=1; }")},
      {slice_text("old.proto"), slice_text(old_text)},
      {slice_text("new.proto"), slice_text(new_text)},
      {slice_text("deep.proto"),
       slice_text("syntax=\"proto3\"; package y; message D { string a=1; }")},
  };
  struct schema *old = parse_schema(
      SCHEMA_PROTOBUF, PROTO3 "import 'old.proto'; message M { x.N n=1; }", imports, 3);
  struct schema *new = parse_schema(
      SCHEMA_PROTOBUF, PROTO3 "import 'new.proto'; message M { z.N n=1; }", imports, 3);
  struct schema *other = parse_schema(
      SCHEMA_PROTOBUF, PROTO3 "import 'new.proto'; message M { z.N n=1; }", imports + 2, 2);
  struct buffer reasons = {0};
  assert_true(schema_reads(new, old, &reasons));
  assert_false(schema_reads(other, old, &reasons));
  assert_slice_text(buffer_slice(&reasons),
                    "M.n.d.a: the writer's type, int32, cannot be read as string\n");
  buffer_release(&reasons);
  schema_free(old);
  schema_free(new);
  schema_free(other);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(compatibility_follows_the_resolution_rules),
      cmocka_unit_test(invalid_schemas_are_rejected_with_a_reason),
      cmocka_unit_test(equivalent_schemas_have_one_normal_form),
      cmocka_unit_test(compatibility_matches_another_registry),
      cmocka_unit_test(serialized_schemas_are_the_same),
      cmocka_unit_test(references_are_resolved),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
