/* Avro schemas: parsing, normalization and compatibility. */
#include "schema_fixture.h"
#include "unit.h"

#define RECORD(fields) "{'type':'record','name':'R','fields':[" fields "]}"
#define FIELD(type) RECORD("{'name':'f','type':" type "}")
#define DECIMAL(precision, scale) \
  "{'type':'bytes','logicalType':'decimal','precision':" precision ",'scale':" scale "}"
#define ENUM(symbols) "{'type':'enum','name':'E','symbols':[" symbols "]}"

static void compatibility_follows_the_resolution_rules(void **state) {
  (void)state;
  static const struct reading_case cases[] = {
      {"an int is a long", "'long'", "'int'", NULL},
      {"an int is a double", "'double'", "'int'", NULL},
      {"a long is a float", "'float'", "'long'", NULL},
      {"a long is no int", "'int'", "'long'", "the writer's long cannot be read as int"},
      {"a double is no float", "'float'", "'double'", "double cannot be read as float"},
      {"a string is bytes", "'bytes'", "'string'", NULL},
      {"bytes are a string", "'string'", "'bytes'", NULL},
      {"a logical type does not matter", "{'type':'int','logicalType':'date'}", "'int'", NULL},
      {"items are promoted", "{'type':'array','items':'long'}", "{'type':'array','items':'int'}",
       NULL},
      {"items must fit", "{'type':'array','items':'int'}", "{'type':'array','items':'string'}",
       "array[]: "},
      {"values must fit", "{'type':'map','values':'int'}", "{'type':'map','values':'string'}",
       "map{}: "},

      {"a new field needs a default", FIELD("'int'"), RECORD(""),
       "R.f: the reader's field has no default"},
      {"a new field with a default", RECORD("{'name':'f','type':'int','default':1}"), RECORD(""),
       NULL},
      {"a default of another type", RECORD("{'name':'f','type':'int','default':'1'}"), RECORD(""),
       "an invalid default"},
      {"a default that is too large", RECORD("{'name':'f','type':'int','default':2147483648}"),
       RECORD(""), "an invalid default"},
      {"a default that is recursive", RECORD("{'name':'f','type':'R','default':{}}"), RECORD(""),
       "an invalid default"},
      {"a default of any branch", RECORD("{'name':'f','type':['null','string'],'default':'a'}"),
       RECORD(""), NULL},
      {"a default of a record",
       RECORD("{'name':'f','type':{'type':'record','name':'S','fields':[{'name':'a','type':'int'},"
              "{'name':'b','type':'int','default':1}]},'default':{'a':1}}"),
       RECORD(""), NULL},
      {"a logical type may be added", "{'type':'long','logicalType':'timestamp-millis'}", "'long'",
       NULL},
      {"a logical type must not change", "{'type':'long','logicalType':'timestamp-millis'}",
       "{'type':'long','logicalType':'timestamp-micros'}", "timestamp-micros cannot be read as"},
      {"a decimal may get more digits", DECIMAL("9", "2"), DECIMAL("8", "2"), NULL},
      {"a decimal must not lose digits", DECIMAL("8", "2"), DECIMAL("9", "2"), "lower precision"},
      {"a decimal keeps its scale", DECIMAL("9", "3"), DECIMAL("9", "2"), "another scale"},
      {"null is a default", RECORD("{'name':'f','type':['null','int'],'default':null}"), RECORD(""),
       NULL},
      {"a field may be removed", RECORD(""), FIELD("'int'"), NULL},
      {"a field's type must fit", FIELD("'int'"), FIELD("'string'"), "R.f: "},
      {"an alias is the old name", RECORD("{'name':'g','type':'int','aliases':['f']}"),
       FIELD("'int'"), NULL},
      {"the writer's aliases do not matter", RECORD("{'name':'g','type':'int'}"),
       RECORD("{'name':'f','type':'int','aliases':['g']}"), "R.g: "},
      {"a field has one source", RECORD("{'name':'g','type':'int','aliases':['f']}"),
       RECORD("{'name':'f','type':'int'},{'name':'g','type':'int'}"),
       "fields g and f both resolve"},

      {"names must be the same", "{'type':'record','name':'S','fields':[]}", RECORD(""),
       "record R has a different name than the reader's record S"},
      {"the namespace may change", "{'type':'record','name':'a.R','fields':[]}", RECORD(""), NULL},
      {"a type's alias is its old name",
       "{'type':'record','name':'a.S','aliases':['R'],'fields':[]}",
       "{'type':'record','name':'a.R','fields':[]}", NULL},
      {"a fixed has its size", "{'type':'fixed','name':'F','size':4}",
       "{'type':'fixed','name':'F','size':5}", "fixed has 5 bytes, the reader's 4"},
      {"symbols may be added", ENUM("'a','b'"), ENUM("'b'"), NULL},
      {"symbols must not be removed", ENUM("'a'"), ENUM("'a','b'"), "no symbol b"},
      {"a default takes unknown symbols",
       "{'type':'enum','name':'E','symbols':['a'],'default':'a'}", ENUM("'a','b'"), NULL},

      {"a union may grow", "['null','int','string']", "['null','int']", NULL},
      {"a union must not shrink", "['null','int']", "['null','int','string']",
       "no branch for the writer's string"},
      {"a type may become a union", "['null','int']", "'int'", NULL},
      {"a branch is promoted to", "['null','double']", "'int'", NULL},
      {"a union may become a type that reads all", "'long'", "['int','long']", NULL},
      {"a union may not become one of its types", "'int'", "['null','int']", "writer's null"},
      {"the reason lies in the branch that was meant",
       "['null'," RECORD("{'name':'f','type':'int'}") "]", RECORD(""), "R.f: "},

      {"a type that is recursive", FIELD("['null','R']"), FIELD("['null','R']"), NULL},
      {"a type that is recursive that changes",
       RECORD("{'name':'f','type':['null','R']},{'name':'g','type':'int'}"), FIELD("['null','R']"),
       "R.g: "},
  };
  check_reading(SCHEMA_AVRO, cases, COUNT(cases));
}

static void invalid_schemas_are_rejected_with_a_reason(void **state) {
  (void)state;
  static const struct parsing_case cases[] = {
      {"a primitive", "'string'", NULL},
      {"an error is a record", "{'type':'error','name':'R','fields':[]}", NULL},
      {"names in namespaces",
       "{'type':'record','name':'a.R','fields':[{'name':'f','type':{'type':'enum','name':'E','"
       "symbols':[]}},"
       "{'name':'g','type':'a.E'},{'name':'h','type':{'type':'fixed','name':'F','namespace':'','"
       "size':1}},{'name':'i','type':'F'}]}",
       NULL},
      {"invalid JSON", "{'type':\n 'int',}", "line 2, column 8"},
      {"JSON that ends too early", "{'type':", "unexpected end of input"},
      {"nothing", "", "unexpected end of input"},
      {"null", "null", "null is not a valid schema"},
      {"a number", "5", "a type must be a name, an object or an array"},
      {"a number that JSON readers change", "{'type':'int','x':18446744073709551616}", "too large"},
      {"an unknown type", FIELD("'x.Foo'"),
       "field 'f' of record 'R': the type 'x.Foo' is not defined"},
      {"a type that comes later",
       RECORD("{'name':'f','type':'E'},{'name':'g','type':" ENUM("'a'") "}"), "'E' is not defined"},
      {"a type twice", FIELD(RECORD("")), "'R' is defined twice"},
      {"a name with a dash", "{'type':'fixed','name':'a-b','size':1}", "'a-b' cannot be the name"},
      {"a record without a name", "{'type':'record','fields':[]}", "a record has no name"},
      {"a record without fields", "{'type':'record','name':'R'}", "record 'R' has no fields"},
      {"a field twice", RECORD("{'name':'f','type':'int'},{'name':'f','type':'int'}"),
       "the field 'f' twice"},
      {"a symbol twice", ENUM("'a','a'"), "the symbol 'a' twice"},
      {"an enum's default", "{'type':'enum','name':'E','symbols':['a'],'default':'b'}",
       "not one of its symbols"},
      {"a branch twice", "['int',{'type':'int','logicalType':'date'}]", "contains int twice"},
      {"a union in a union", "['null',['int']]", "directly contains a union"},
      {"a negative size", "{'type':'fixed','name':'F','size':-1}", "size"},
      {"an invalid default", RECORD("{'name':'f','type':'int','default':'1'}"), NULL},
      {"a namespace with a dash", "{'type':'fixed','name':'a-b.F','size':1}", NULL},
      {"a letter outside ASCII", RECORD("{'name':'größe','type':'int'}"), NULL},
  };
  check_parsing(SCHEMA_AVRO, cases, COUNT(cases));
}

static void equivalent_schemas_have_one_normal_form(void **state) {
  (void)state;
  static const struct equality_case cases[] = {
      {"spaces, and the order of members", "{ 'name' : 'F', 'size' : 4, 'type' : 'fixed' }",
       "{'type':'fixed','name':'F','size':4}", true},
      {"ways to write a name", "{'type':'fixed','name':'a.F','size':4}",
       "{'type':'fixed','name':'F','namespace':'a','size':4}", true},
      {"ways to write a primitive", "{'type':'int'}", "'int'", true},
      {"the usual order", RECORD("{'name':'f','type':'int','order':'ascending'}"), FIELD("'int'"),
       true},
      {"another order", RECORD("{'name':'f','type':'int','order':'ignore'}"), FIELD("'int'"),
       false},
      {"documentation", "{'type':'fixed','name':'F','size':4,'doc':'d'}",
       "{'type':'fixed','name':'F','size':4}", false},
      {"aliases", "{'type':'fixed','name':'F','size':4,'aliases':['G']}",
       "{'type':'fixed','name':'F','size':4}", false},
      {"defaults", RECORD("{'name':'f','type':'int','default':1}"), FIELD("'int'"), false},
      {"logical types", "{'type':'int','logicalType':'date'}", "'int'", false},
      {"the order of fields", RECORD("{'name':'f','type':'int'},{'name':'g','type':'int'}"),
       RECORD("{'name':'g','type':'int'},{'name':'f','type':'int'}"), false},
  };
  check_equality(SCHEMA_AVRO, cases, COUNT(cases));
}

static void compatibility_matches_another_registry(void **state) {
  (void)state;
  check_vectors(SCHEMA_AVRO, "avro");
}

/* References may have any order and name, and are parsed only when needed. */
static void references_are_resolved(void **state) {
  (void)state;
  const struct schema_import imports[] = {
      {slice_text("broken"), slice_text("{")},
      {slice_text("x.Outer"), slice_text("{\"type\":\"record\",\"name\":\"x.Outer\",\"fields\":[{"
                                         "\"name\":\"i\",\"type\":\"Inner\"}]}")},
      {slice_text("x.Inner"), slice_text("{\"type\":\"fixed\",\"name\":\"x.Inner\",\"size\":4}")},
  };
  const char *text =
      "{'type':'record','name':'x.R','fields':[{'name':'o','type':'Outer'},{'name':'i','type':'x."
      "Inner'}]}";
  struct schema *schema = parse_schema(SCHEMA_AVRO, text, imports, 3);
  struct buffer normal = {0};
  schema_write_normal(schema, &normal);
  assert_slice_text(buffer_slice(&normal),
                    "{\"type\":\"record\",\"name\":\"R\",\"namespace\":\"x\",\"fields\":[{\"name\":"
                    "\"o\",\"type\":\"x.Outer\"},"
                    "{\"name\":\"i\",\"type\":\"x.Inner\"}]}");
  buffer_release(&normal);
  schema_free(schema);

  char problem[200], *quoted = schema_quote("['x.Outer','Other']");
  assert_null(schema_parse(SCHEMA_AVRO, slice_text(quoted), imports, 3, problem, sizeof problem));
  assert_string_equal(problem, "reference \"broken\": line 1, column 2: unexpected end of input");
  free(quoted);
}

/* Parses a union of 5000 empty records whose names start with `prefix`. */
static struct schema *parse_wide_union(const char *prefix) {
  struct buffer text = {0};
  for (int i = 0; i < 5000; i++)
    buffer_append_format(&text, "%c{'type':'record','name':'%s%d','fields':[]}", i ? ',' : '[',
                         prefix, i);
  buffer_append_text(&text, "]");
  buffer_append_u8(&text, 0);
  struct schema *schema = parse_schema(SCHEMA_AVRO, (const char *)text.data, NULL, 0);
  buffer_release(&text);
  return schema;
}

static void work_is_bounded(void **state) {
  (void)state;
  struct schema *left = parse_wide_union("L"), *right = parse_wide_union("R");
  struct buffer reasons = {0};
  assert_true(schema_reads(left, left, &reasons));
  assert_false(schema_reads(left, right, &reasons));
  buffer_append_u8(&reasons, 0);
  assert_non_null(strstr((char *)reasons.data, "the schemas are too large to be compared"));
  schema_free(left);
  schema_free(right);
  buffer_release(&reasons);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(compatibility_follows_the_resolution_rules),
      cmocka_unit_test(compatibility_matches_another_registry),
      cmocka_unit_test(invalid_schemas_are_rejected_with_a_reason),
      cmocka_unit_test(equivalent_schemas_have_one_normal_form),
      cmocka_unit_test(references_are_resolved),
      cmocka_unit_test(work_is_bounded),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
