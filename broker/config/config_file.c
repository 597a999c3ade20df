/* Reads YAML (or JSON) files: the configuration file, which maps settings to values, and separate
 * files that hold a list. */
#include <errno.h>
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#include "base/file.h"
#include "base/memory.h"
#include "config/config_private.h"

#define MAX_DEPTH 8 /* of a list; YAML aliases can form cycles */
/* These two apply to the input, and again to a list whose aliases are expanded. They allow for
 * about 20,000 users. */
#define MAX_BYTES (4u << 20)
#define MAX_VALUES 200000u
#define MAX_ANCHORS 1000u /* libyaml compares each with all earlier ones */

static const char too_deep[] = "nested too deeply";

struct token_counts {
  unsigned depth, values, anchors;
};

/* Returns NULL, or the limit that the token exceeds. */
static const char *count_token(struct token_counts *counts, yaml_token_type_t type) {
  switch (type) {
    case YAML_TAG_DIRECTIVE_TOKEN: /* its prefix is copied for each use */
      return "%TAG is not supported";
    case YAML_ANCHOR_TOKEN:
      return ++counts->anchors > MAX_ANCHORS ? "more than 1000 anchors" : NULL;
    case YAML_BLOCK_SEQUENCE_START_TOKEN:
    case YAML_BLOCK_MAPPING_START_TOKEN:
    case YAML_FLOW_SEQUENCE_START_TOKEN:
    case YAML_FLOW_MAPPING_START_TOKEN: /* the root mapping is one more level above a list */
      return ++counts->depth > MAX_DEPTH + 1 ? too_deep : NULL;
    case YAML_BLOCK_END_TOKEN:
    case YAML_FLOW_SEQUENCE_END_TOKEN:
    case YAML_FLOW_MAPPING_END_TOKEN:
      counts->depth -= counts->depth > 0;
      return NULL;
    case YAML_BLOCK_ENTRY_TOKEN:
    case YAML_FLOW_ENTRY_TOKEN:
    case YAML_KEY_TOKEN:
      return ++counts->values > MAX_VALUES ? "more than 200000 values" : NULL;
    default:
      return NULL;
  }
}

/* libyaml has no limits, and its time is quadratic in the depth, so the tokens are counted before
 * the document is loaded. Syntax errors are left to the parser. */
static bool check_limits(struct slice text, const char *source, char **error) {
  yaml_parser_t scanner;
  if (!yaml_parser_initialize(&scanner)) abort();
  yaml_parser_set_input_string(&scanner, text.data, text.length);
  struct token_counts counts = {0};
  const char *problem = NULL;
  yaml_token_t token;
  while (!problem && yaml_parser_scan(&scanner, &token) && token.type != YAML_NO_TOKEN) {
    problem = count_token(&counts, token.type);
    if (problem) *error = memory_format("%s:%zu: %s", source, token.start_mark.line + 1, problem);
    yaml_token_delete(&token);
  }
  yaml_parser_delete(&scanner);
  return !problem;
}

static bool parse_next_document(yaml_parser_t *parser, const char *source,
                                yaml_document_t *document, char **error) {
  if (yaml_parser_load(parser, document)) return true;
  *error = memory_format("%s:%zu: %s", source, parser->problem_mark.line + 1,
                         parser->problem ? parser->problem : "not YAML");
  return false;
}

/* Rejects a further document, whose settings would have no effect. */
static bool parse_end(yaml_parser_t *parser, const char *source, char **error) {
  yaml_document_t next;
  if (!parse_next_document(parser, source, &next, error)) return false;
  bool is_end = yaml_document_get_root_node(&next) == NULL;
  if (!is_end) {
    *error = memory_format("%s:%zu: only one YAML document is allowed", source,
                           next.start_mark.line + 1);
  }
  yaml_document_delete(&next);
  return is_end;
}

/* `source` names the input in errors. The caller deletes the document when this returns true. */
static bool parse_document(struct slice text, const char *source, yaml_document_t *document,
                           char **error) {
  if (!check_limits(text, source, error)) return false;
  yaml_parser_t parser;
  if (!yaml_parser_initialize(&parser)) {
    *error = memory_format("%s: %s", source, strerror(errno));
    return false;
  }
  yaml_parser_set_input_string(&parser, text.data, text.length);
  bool is_loaded = parse_next_document(&parser, source, document, error);
  if (is_loaded && !parse_end(&parser, source, error)) {
    yaml_document_delete(document);
    is_loaded = false;
  }
  yaml_parser_delete(&parser);
  return is_loaded;
}

static bool load_document(const char *path, yaml_document_t *document, char **error) {
  struct buffer text = {0};
  char *source = memory_format("file %s", path);
  int problem = file_read(path, MAX_BYTES, &text);
  if (problem) {
    *error =
        memory_format("%s: %s", source, problem == EFBIG ? "larger than 4 MiB" : strerror(problem));
  }
  bool is_loaded = !problem && parse_document(buffer_slice(&text), source, document, error);
  free(source);
  buffer_release(&text);
  return is_loaded;
}

/* Returns a scalar's text, or NULL if the node is not a scalar or contains a NUL byte. */
static const char *text_of(const yaml_node_t *node) {
  if (!node || node->type != YAML_SCALAR_NODE) return NULL;
  const char *text = (const char *)node->data.scalar.value;
  return strlen(text) == node->data.scalar.length ? text : NULL;
}

/* `name:` without a value leaves the setting as it is. */
static bool is_null(const yaml_node_t *node) {
  const char *text = text_of(node);
  return text && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
         (!*text || strcmp(text, "~") == 0 || strcmp(text, "null") == 0);
}

/* The state of a list's conversion to JSON. */
struct conversion {
  size_t values, bytes; /* so far */
  const char *fault;    /* the first one, or NULL */
  size_t line;          /* of the fault */
};

static void note_fault(struct conversion *conversion, const yaml_node_t *node, const char *fault) {
  if (conversion->fault) return;
  conversion->fault = fault;
  conversion->line = node->start_mark.line + 1;
}

/* Converts a YAML node to JSON, with all scalars as strings. The result is incomplete after a
 * fault. */
static struct json_object *json_of(yaml_document_t *document, int index, unsigned depth,
                                   struct conversion *conversion) {
  if (conversion->fault) return NULL;
  const yaml_node_t *node = yaml_document_get_node(document, index);
  const char *text = text_of(node);
  if (text) conversion->bytes += strlen(text);
  if (++conversion->values > MAX_VALUES || conversion->bytes > MAX_BYTES) {
    note_fault(conversion, node, "the aliases expand to more than 200000 values or 4 MiB");
    return NULL;
  }
  if (text) return json_object_new_string(text);
  if (node->type == YAML_SCALAR_NODE || depth == MAX_DEPTH) {
    note_fault(conversion, node, depth == MAX_DEPTH ? too_deep : "a NUL byte");
    return NULL;
  }
  if (node->type == YAML_SEQUENCE_NODE) {
    struct json_object *list = json_object_new_array();
    for (int *item = node->data.sequence.items.start; item < node->data.sequence.items.top;
         item++) {
      json_object_array_add(list, json_of(document, *item, depth + 1, conversion));
    }
    return list;
  }
  struct json_object *mapping = json_object_new_object();
  for (yaml_node_pair_t *pair = node->data.mapping.pairs.start;
       pair < node->data.mapping.pairs.top && !conversion->fault; pair++) {
    const yaml_node_t *key = yaml_document_get_node(document, pair->key);
    const char *name = text_of(key);
    if (name && !json_object_object_get_ex(mapping, name, NULL)) {
      conversion->bytes += strlen(name);
      json_object_object_add(mapping, name, json_of(document, pair->value, depth + 1, conversion));
    } else {
      note_fault(conversion, key, name ? "duplicate key" : "a key is expected");
    }
  }
  return mapping;
}

/* Returns a list as JSON text, or NULL with `*error` set. */
static char *list_text(yaml_document_t *document, int index, const char *source, char **error) {
  struct conversion conversion = {0};
  const yaml_node_t *node = yaml_document_get_node(document, index);
  if (!node || node->type != YAML_SEQUENCE_NODE) {
    *error =
        memory_format("%s:%zu: a list is expected", source, node ? node->start_mark.line + 1 : 1);
    return NULL;
  }
  struct json_object *list = json_of(document, index, 0, &conversion);
  char *text = NULL;
  if (conversion.fault) {
    *error = memory_format("%s:%zu: %s", source, conversion.line, conversion.fault);
  } else {
    text = memory_copy_text(json_object_to_json_string_ext(list, JSON_C_TO_STRING_NOSLASHESCAPE));
  }
  json_object_put(list);
  return text;
}

static bool take_pair(struct config *config, yaml_document_t *document,
                      const yaml_node_pair_t *pair, const char *path, char **error) {
  const yaml_node_t *key = yaml_document_get_node(document, pair->key);
  const yaml_node_t *value = yaml_document_get_node(document, pair->value);
  const char *name = text_of(key), *text = text_of(value);
  char *origin = memory_format("file %s:%zu", path, key->start_mark.line + 1), *list = NULL;
  int row = name ? config_setting_find(name) : -1;
  bool is_taken = false;
  if (row >= 0 && !text && config_is_list(&config_settings[row])) {
    char *source = memory_format("file %s", path);
    text = list = list_text(document, pair->value, source, error);
    free(source);
  } else if (row >= 0 && !text) {
    *error = memory_format("%s: %s: one value is expected", origin, name);
  } else if (!name) {
    *error = memory_format("%s: a key is expected", origin);
  }
  if (!*error) {
    is_taken = is_null(value) ||
               config_take(config, name, text ? text : "", CONFIG_FROM_FILE, origin, error);
  }
  free(list);
  free(origin);
  return is_taken;
}

bool config_file_load(struct config *config, const char *path, char **error) {
  yaml_document_t document;
  if (!load_document(path, &document, error)) return false;
  const yaml_node_t *root = yaml_document_get_root_node(&document);
  bool is_taken = true;
  if (root && root->type == YAML_MAPPING_NODE) {
    for (yaml_node_pair_t *pair = root->data.mapping.pairs.start;
         is_taken && pair < root->data.mapping.pairs.top; pair++) {
      is_taken = take_pair(config, &document, pair, path, error);
    }
  } else if (root && !is_null(root)) {
    *error = memory_format("file %s: settings are expected, as `name: value`", path);
    is_taken = false;
  }
  yaml_document_delete(&document);
  return is_taken;
}

char *config_file_load_list(const char *value, const char *origin, char **error) {
  yaml_document_t document;
  bool is_inline = value[strspn(value, " \t\n")] == '[';
  char *source = is_inline ? memory_copy_text(origin) : memory_format("file %s", value);
  char *text = NULL;
  if (is_inline ? parse_document(slice_text(value), source, &document, error)
                : load_document(value, &document, error)) {
    text = list_text(&document, 1, source, error); /* libyaml numbers the root 1 */
    yaml_document_delete(&document);
  }
  free(source);
  return text;
}
