/* JSON Schema: parsing, normalization and compatibility. */
#include "schema_fixture.h"
#include "unit.h"

#define OBJECT(properties) "{'type':'object','properties':{" properties "}}"
#define CLOSED(properties) \
  "{'type':'object','additionalProperties':false,'properties':{" properties "}}"
#define TAGGED(tag) "{'type':'object','required':['t'],'properties':{'t':{'const':" tag "}}}"
#define MODERN(rest) "{'$schema':'https://json-schema.org/draft/2020-12/schema'," rest "}"

#define RECURSIVE(type)                                                                \
  "'definitions':{'p':{'properties':{'q':{'$ref':'#/definitions/q'},'x':{'type':" type \
  "}}},"                                                                               \
  "'q':{'properties':{'p':{'$ref':'#/definitions/p'}}}}}"

static void compatibility_follows_the_resolution_rules(void **state) {
  (void)state;
  static const struct reading_case cases[] = {
      {"any value may become any value", "{}", "true", NULL},
      {"a type may be removed", "{}", "{'type':'string'}", NULL},
      {"a type must not be added", "{'type':'string'}", "{}",
       "the writer has any value, the reader takes a string"},
      {"a type must not change", "{'type':'string'}", "{'type':'number'}",
       "the writer has a number"},
      {"an integer is a number", "{'type':'number'}", "{'type':'integer'}", NULL},
      {"a number is no integer", "{'type':'integer'}", "{'type':'number'}",
       "accepts only integers"},
      {"a type may become one of several", "{'type':['string','null']}", "{'type':'string'}", NULL},
      {"several types must not become one", "{'type':'string'}", "{'type':['string','null']}",
       "anyOf"},
      {"a limit may be widened", "{'type':'string','maxLength':5}",
       "{'type':'string','maxLength':4}", NULL},
      {"a limit must not be narrowed", "{'type':'string','maxLength':4}",
       "{'type':'string','maxLength':5}", "the reader's maxLength is stricter"},
      {"a limit must not be added", "{'type':'number','minimum':1}", "{'type':'number'}",
       "the reader's minimum"},
      {"a pattern must not change", "{'type':'string','pattern':'a'}",
       "{'type':'string','pattern':'b'}", "pattern"},
      {"numbers may have more steps", "{'type':'number','multipleOf':0.5}",
       "{'type':'number','multipleOf':2}", NULL},
      {"numbers must not have fewer steps", "{'type':'number','multipleOf':2}",
       "{'type':'number','multipleOf':3}", "multipleOf"},
      {"an enum may grow", "{'enum':['a',1,null]}", "{'enum':[1,'a']}", NULL},
      {"an enum's numbers have values", "{'enum':[1.0,[0.50]]}", "{'enum':[1,[5e-1]]}", NULL},
      {"so has a constant", "{'const':{'a':1.0}}", "{'const':{'a':1}}", NULL},
      {"so has a count", "{'minLength':2.0}", "{'minLength':2}", NULL},
      {"limits beyond 64 bits are exact", "{'maximum':18446744073709552000}",
       "{'maximum':18446744073709552001}", "maximum is stricter"},
      {"an enum must not shrink", "{'enum':['a']}", "{'enum':['a','b']}",
       "enum does not have \"b\""},
      {"a constant must not change", "{'const':1}", "{'const':2}", "constant"},
      {"not may exclude less", "{'not':{'type':'integer'}}", "{'not':{'type':'number'}}", NULL},
      {"not must not exclude more", "{'not':{'type':'number'}}", "{'not':{'type':'integer'}}",
       "excludes more"},

      {"an open object may lose a property", OBJECT(""), OBJECT("'a':{'type':'string'}"), NULL},
      {"an open object must not get a property", OBJECT("'a':{'type':'string'}"), OBJECT(""),
       "#/properties/a: the writer has any value"},
      {"an open object may get any value", OBJECT("'a':{}"), OBJECT(""), NULL},
      {"a closed object may get a property", CLOSED("'a':{'type':'string'}"), CLOSED(""), NULL},
      {"a closed object must not lose a property", CLOSED(""), CLOSED("'a':{'type':'string'}"),
       "#/properties/a: the writer has a string, the reader takes no value"},
      {"an object may be opened", OBJECT(""), CLOSED(""), NULL},
      {"an object must not be closed", CLOSED(""), OBJECT(""), "#/additionalProperties: "},
      {"additionalProperties must fit a new property",
       "{'properties':{'a':{'type':'string'}},'additionalProperties':{'type':'string'}}",
       "{'additionalProperties':{'type':'string'}}", NULL},
      {"a pattern matches the property",
       "{'patternProperties':{'^a':{'type':'string'}},'additionalProperties':false}",
       "{'properties':{'ab':{'type':'string'}},'additionalProperties':false}", NULL},
      {"a pattern does not match the property",
       "{'patternProperties':{'^a':{'type':'string'}},'additionalProperties':false}",
       "{'properties':{'ba':{'type':'string'}},'additionalProperties':false}", "takes no value"},
      {"a property must not become required",
       "{'properties':{'a':{'type':'string'}},'required':['a']}", OBJECT("'a':{'type':'string'}"),
       "#/properties/a: the reader requires it"},
      {"a default makes up for it",
       "{'properties':{'a':{'type':'string','default':''}},'required':['a']}",
       OBJECT("'a':{'type':'string'}"), NULL},
      {"a property may become optional", OBJECT("'a':{'type':'string'}"),
       "{'type':'object','properties':{'a':{'type':'string'}},'required':['a']}", NULL},
      {"dependencies must not grow", "{'dependencies':{'a':['b','c']}}",
       "{'dependencies':{'a':['b']}}", "requires c together with a"},

      {"a pattern's schema must fit", "{'patternProperties':{'^a':{'type':'integer'}}}",
       "{'patternProperties':{'^a':{'type':'string'}}}", "#/patternProperties/^a: "},
      {"an unlisted property must not become required", "{'type':'object','required':['a']}",
       OBJECT(""), "requires a"},
      {"a type must not be added to its keywords", OBJECT(""), "{'properties':{}}", "has no type"},
      {"a format must not be added", "{'type':'string','format':'email'}", "{'type':'string'}",
       "format"},
      {"a keyword of a later draft must not change", "{'prefixItems':[{'type':'null'}]}",
       "{'prefixItems':[{}]}", "prefixItems has changed"},
      {"a tagged choice may be added", "{'oneOf':[" TAGGED("1") "," TAGGED("2") "]}",
       "{'oneOf':[" TAGGED("1") "]}", NULL},
      {"an overlapping choice must not be added", "{'oneOf':[" TAGGED("1") "," OBJECT("") "]}",
       "{'oneOf':[" TAGGED("1") "]}", "may match both"},
      {"large limits are exact", "{'maximum':9007199254740992}", "{'maximum':9007199254740993}",
       "maximum"},

      {"items must fit", "{'type':'array','items':{'type':'string'}}",
       "{'type':'array','items':{'type':'number'}}", "#/items: "},
      {"first items of a closed array may be added", MODERN("'prefixItems':[{},{}],'items':false"),
       MODERN("'prefixItems':[{}],'items':false"), NULL},
      {"first items of a closed array must not be removed",
       "{'items':[{}],'additionalItems':false}", "{'items':[{},{}],'additionalItems':false}",
       "#/items/1: "},
      {"items must not become unique", "{'type':'array','uniqueItems':true}", "{'type':'array'}",
       "requires unique items"},

      {"alternatives may be more, in any order",
       "{'oneOf':[{'type':'null'},{'type':'number'},{'type':'string'}]}",
       "{'oneOf':[{'type':'string'},{'type':'integer'}]}", NULL},
      {"alternatives must not be fewer", "{'oneOf':[{'type':'null'}]}",
       "{'oneOf':[{'type':'null'},{'type':'string'}]}", "more alternatives"},
      {"each alternative needs one of its own", "{'anyOf':[{'type':'number'},{'type':'string'}]}",
       "{'anyOf':[{'type':'number','minimum':1},{'type':'integer'}]}", "#/anyOf/1: "},
      {"conditions may be fewer", "{'allOf':[{'type':'string'}]}",
       "{'allOf':[{'type':'string'},{'maxLength':4}]}", NULL},
      {"conditions must not be more", "{'allOf':[{'type':'string'},{'maxLength':4}]}",
       "{'allOf':[{'type':'string'}]}", "more allOf constraints"},

      {"a schema that is recursive", "{'properties':{'a':{'$ref':'#'},'b':{}}}",
       "{'properties':{'a':{'$ref':'#'}}}", NULL},
      {"a schema that is recursive that changes",
       "{'properties':{'a':{'$ref':'#'},'b':{'type':'string'}}}",
       "{'properties':{'a':{'$ref':'#'},'b':{'type':'number'}}}", "#/properties/b: "},
      /* q is provisionally assumed compatible while p, which it contains, is still being
       * compared. */
      {"a provisional result is revised",
       "{'properties':{'a':{'anyOf':[{'$ref':'#/definitions/p'},{}]},'b':{'$ref':'#/definitions/"
       "q'}}," RECURSIVE("'string'"),
       "{'properties':{'a':{'$ref':'#/definitions/p'},'b':{'$ref':'#/definitions/q'}}," RECURSIVE(
           "'number'"),
       "#/properties/b/properties/p/properties/x: "},
  };
  check_reading(SCHEMA_JSON, cases, COUNT(cases));
}

static void invalid_schemas_are_rejected_with_a_reason(void **state) {
  (void)state;
  static const struct parsing_case cases[] = {
      {"true", "true", NULL},
      {"references of all kinds",
       "{'$id':'http://x/a.json','properties':{'a':{'$ref':'#/definitions/"
       "b%20c~1d'},'b':{'$ref':'b.json'},'c':{'$ref':'#e'},'d':{'$ref':'http://json-schema.org/"
       "draft-07/schema#'}},"
       "'definitions':{'b c/d':{'items':[{'$ref':'#/definitions/b "
       "c~1d/items/0'}]},'b':{'$id':'b.json','$ref':'#'},'e':{'$id':'#e'}}}",
       NULL},
      {"definitions under either name", "{'$ref':'#/$defs/a','definitions':{'a':{}}}", NULL},
      {"an anchor", MODERN("'$ref':'#a','$defs':{'x':{'$anchor':'a'}}"), NULL},
      {"invalid JSON", "{'type':'string'", "unexpected end of input"},
      {"a text", "'string'", "a schema must be an object or a boolean"},
      {"an unknown type", OBJECT("'a':{'type':'text'}"), "/properties/a: unknown type 'text'"},
      {"a non-numeric limit", "{'maxLength':'4'}", "'maxLength' has a value of the wrong type"},
      {"non-object properties", "{'properties':[]}", "'properties' has a value"},
      {"a property that is no schema", OBJECT("'a':1"),
       "/properties/a: a schema must be an object"},
      {"an invalid pattern", "{'patternProperties':{'(':{}}}", "invalid pattern '('"},
      {"a reference to nowhere", "{'$ref':'#/definitions/a'}",
       "the $ref '#/definitions/a' cannot be resolved"},
      {"a missing reference", OBJECT("'a':{'$ref':'b.json'}"), "'b.json' matches no schema"},
      {"siblings of $ref, up to draft 7",
       "{'$ref':'#/definitions/a','type':'text','definitions':{'a':{}}}", NULL},
      {"siblings of $ref, later", MODERN("'$ref':'#/$defs/a','type':'text','$defs':{'a':{}}"),
       "unknown type"},
  };
  check_parsing(SCHEMA_JSON, cases, COUNT(cases));
}

static void equivalent_schemas_have_one_normal_form(void **state) {
  (void)state;
  static const struct equality_case cases[] = {
      {"spaces, and the order of members", "{ 'type' : 'string' , 'maxLength' : 4 }",
       "{'maxLength':4,'type':'string'}", true},
      {"titles", "{'title':'a'}", "{}", false},
      {"the order of alternatives", "{'enum':[1,2]}", "{'enum':[2,1]}", false},
  };
  check_equality(SCHEMA_JSON, cases, COUNT(cases));
}

static void compatibility_matches_another_registry(void **state) {
  (void)state;
  check_vectors(SCHEMA_JSON, "json");
}

/* References resolve transitively, by name or by URI. */
static void references_are_resolved(void **state) {
  (void)state;
  const struct schema_import imports[] = {
      {slice_text("address.json"),
       slice_text("{\"properties\":{\"country\":{\"$ref\":\"country.json#/definitions/code\"}}}")},
      {slice_text("http://x/country.json"),
       slice_text("{\"definitions\":{\"code\":{\"type\":\"string\"}}}")},
  };
  struct schema *reader = parse_schema(
      SCHEMA_JSON, "{'$id':'http://x/order.json','properties':{'to':{'$ref':'address.json'}}}",
      imports, 2);
  struct schema *writer = parse_schema(
      SCHEMA_JSON, "{'properties':{'to':{'properties':{'country':{'type':'number'}}}}}", NULL, 0);
  struct buffer reasons = {0};
  assert_false(schema_reads(reader, writer, &reasons));
  assert_slice_text(
      buffer_slice(&reasons),
      "#/properties/to/properties/country: the writer has a number, the reader takes a string\n");
  buffer_release(&reasons);
  schema_free(reader);
  schema_free(writer);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(compatibility_follows_the_resolution_rules),
      cmocka_unit_test(invalid_schemas_are_rejected_with_a_reason),
      cmocka_unit_test(equivalent_schemas_have_one_normal_form),
      cmocka_unit_test(compatibility_matches_another_registry),
      cmocka_unit_test(references_are_resolved),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
