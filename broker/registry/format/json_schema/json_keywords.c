#include "registry/format/json_schema/json_keywords.h"

#include "registry/format/json_text.h"

const struct json_keyword json_keywords[] = {
    {"minimum", JSON_NUMBER, json_type_double, .since = JSON_DRAFT_4},
    {"maximum", JSON_NUMBER, json_type_double, .since = JSON_DRAFT_4},
    {"exclusiveMinimum", JSON_NUMBER, json_type_double, .since = JSON_DRAFT_6},
    {"exclusiveMaximum", JSON_NUMBER, json_type_double, .since = JSON_DRAFT_6},
    {"multipleOf", JSON_NUMBER, json_type_double, .since = JSON_DRAFT_4},
    {"minLength", JSON_STRING, json_type_int, .since = JSON_DRAFT_4},
    {"maxLength", JSON_STRING, json_type_int, .since = JSON_DRAFT_4},
    {"pattern", JSON_STRING, json_type_string, .since = JSON_DRAFT_4},
    {"format", JSON_STRING, json_type_string, .since = JSON_DRAFT_4},
    {"items", JSON_ARRAY, json_type_null, .since = JSON_DRAFT_4, .content = JSON_HOLDS_SCHEMAS},
    {"additionalItems", JSON_ARRAY, json_type_null, .since = JSON_DRAFT_4,
     .content = JSON_HOLDS_SCHEMAS, .removed = JSON_DRAFT_2020},
    {"prefixItems", JSON_ARRAY, json_type_array, .since = JSON_DRAFT_2020,
     .content = JSON_HOLDS_SCHEMAS},
    {"unevaluatedItems", JSON_ARRAY, json_type_null, .since = JSON_DRAFT_2019,
     .content = JSON_HOLDS_SCHEMAS},
    {"contains", JSON_ARRAY, json_type_null, .since = JSON_DRAFT_6, .content = JSON_HOLDS_SCHEMAS},
    {"minContains", JSON_ARRAY, json_type_int, .since = JSON_DRAFT_2019},
    {"maxContains", JSON_ARRAY, json_type_int, .since = JSON_DRAFT_2019},
    {"minItems", JSON_ARRAY, json_type_int, .since = JSON_DRAFT_4},
    {"maxItems", JSON_ARRAY, json_type_int, .since = JSON_DRAFT_4},
    {"uniqueItems", JSON_ARRAY, json_type_boolean, .since = JSON_DRAFT_4},
    {"properties", JSON_OBJECT, json_type_object, .since = JSON_DRAFT_4,
     .content = JSON_HOLDS_NAMED_SCHEMAS},
    {"patternProperties", JSON_OBJECT, json_type_object, .since = JSON_DRAFT_4,
     .content = JSON_HOLDS_NAMED_SCHEMAS},
    {"additionalProperties", JSON_OBJECT, json_type_null, .since = JSON_DRAFT_4,
     .content = JSON_HOLDS_SCHEMAS},
    {"unevaluatedProperties", JSON_OBJECT, json_type_null, .since = JSON_DRAFT_2019,
     .content = JSON_HOLDS_SCHEMAS},
    {"propertyNames", JSON_OBJECT, json_type_null, .since = JSON_DRAFT_6,
     .content = JSON_HOLDS_SCHEMAS},
    {"required", JSON_OBJECT, json_type_array, .since = JSON_DRAFT_4},
    {"dependencies", JSON_OBJECT, json_type_object, .since = JSON_DRAFT_4,
     .content = JSON_HOLDS_NAMED_SCHEMAS, .removed = JSON_DRAFT_2019},
    {"dependentRequired", JSON_OBJECT, json_type_object, .since = JSON_DRAFT_2019},
    {"dependentSchemas", JSON_OBJECT, json_type_object, .since = JSON_DRAFT_2019,
     .content = JSON_HOLDS_NAMED_SCHEMAS},
    {"minProperties", JSON_OBJECT, json_type_int, .since = JSON_DRAFT_4},
    {"maxProperties", JSON_OBJECT, json_type_int, .since = JSON_DRAFT_4},
    {"allOf", JSON_ANYTHING, json_type_array, .since = JSON_DRAFT_4, .content = JSON_HOLDS_SCHEMAS},
    {"anyOf", JSON_ANYTHING, json_type_array, .since = JSON_DRAFT_4, .content = JSON_HOLDS_SCHEMAS},
    {"oneOf", JSON_ANYTHING, json_type_array, .since = JSON_DRAFT_4, .content = JSON_HOLDS_SCHEMAS},
    {"enum", JSON_ANYTHING, json_type_array, .since = JSON_DRAFT_4},
    {"type", JSON_ANYTHING, json_type_null, .since = JSON_DRAFT_4},
    {"const", JSON_ANYTHING, json_type_null, .since = JSON_DRAFT_6},
    {"not", JSON_ANYTHING, json_type_null, .since = JSON_DRAFT_4, .content = JSON_HOLDS_SCHEMAS},
    {"if", JSON_ANYTHING, json_type_null, .since = JSON_DRAFT_7, .content = JSON_HOLDS_SCHEMAS},
    {"then", JSON_ANYTHING, json_type_null, .since = JSON_DRAFT_7, .content = JSON_HOLDS_SCHEMAS},
    {"else", JSON_ANYTHING, json_type_null, .since = JSON_DRAFT_7, .content = JSON_HOLDS_SCHEMAS},
    {"$ref", JSON_ANYTHING, json_type_null, .since = JSON_DRAFT_4, .content = JSON_HOLDS_REFERENCE},
    {"$recursiveRef", JSON_ANYTHING, json_type_null, .since = JSON_DRAFT_2019,
     .content = JSON_HOLDS_REFERENCE},
    {"$dynamicRef", JSON_ANYTHING, json_type_null, .since = JSON_DRAFT_2020,
     .content = JSON_HOLDS_REFERENCE},
    {"$schema", JSON_ANYTHING, json_type_null, .since = JSON_DRAFT_4},
    {0},
};

bool json_keyword_is_defined(const struct json_keyword *keyword, enum json_draft draft) {
  return draft >= keyword->since && (keyword->removed == JSON_DRAFT_4 || draft < keyword->removed);
}

static bool lists_are_equal(struct comparison *comparison, struct json_object *a,
                            struct json_object *b) {
  if (json_object_array_length(a) != json_object_array_length(b)) return false;
  for (size_t i = 0; i < json_object_array_length(a); i++) {
    if (!json_schema_is_unchanged(comparison, json_object_array_get_idx(a, i),
                                  json_object_array_get_idx(b, i)))
      return false;
  }
  return true;
}

static bool members_are_equal(struct comparison *comparison, struct json_object *a,
                              struct json_object *b) {
  if (json_object_object_length(a) != json_object_object_length(b)) return false;
  json_object_object_foreach(a, name, value) {
    if (!json_schema_is_unchanged(comparison, value, json_object_object_get(b, name))) return false;
  }
  return true;
}

bool json_keyword_is_unchanged(struct comparison *comparison, const struct json_keyword *keyword,
                               struct json_object *a, struct json_object *b) {
  struct json_object *left = NULL, *right = NULL;
  if (json_object_object_get_ex(a, keyword->name, &left) !=
      json_object_object_get_ex(b, keyword->name, &right))
    return false;
  enum json_type type = json_object_get_type(left);
  if (type != json_object_get_type(right)) return json_values_are_equal(left, right);
  if (keyword->content == JSON_HOLDS_SCHEMAS) {
    return type == json_type_array ? lists_are_equal(comparison, left, right)
                                   : json_schema_is_unchanged(comparison, left, right);
  }
  if (keyword->content == JSON_HOLDS_NAMED_SCHEMAS && type == json_type_object)
    return members_are_equal(comparison, left, right);
  if (keyword->content == JSON_HOLDS_REFERENCE && type == json_type_string &&
      json_object_get_userdata(left)) {
    return json_schema_is_unchanged(comparison, json_object_get_userdata(left),
                                    json_object_get_userdata(right));
  }
  return json_values_are_equal(left, right);
}

static bool keywords_are_equal(struct comparison *comparison, const void *a, const void *b) {
  for (const struct json_keyword *keyword = json_keywords; keyword->name; keyword++) {
    if (!json_keyword_is_unchanged(comparison, keyword, (struct json_object *)a,
                                   (struct json_object *)b))
      return false;
  }
  return true;
}

bool json_schema_is_unchanged(struct comparison *comparison, struct json_object *a,
                              struct json_object *b) {
  if (!json_object_is_type(a, json_type_object) || !json_object_is_type(b, json_type_object))
    return json_values_are_equal(a, b);
  size_t mark = comparison_enter(comparison, "", slice_of(NULL, 0));
  comparison->silent++;
  bool is_equal =
      comparison_step(comparison) && comparison_once(comparison, a, b, keywords_are_equal);
  comparison->silent--;
  comparison_leave(comparison, mark);
  return is_equal;
}
