/* Reads YAML (or JSON) files: the configuration file, which maps settings to values, and separate
 * files that hold a list. */
#include <errno.h>
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#include "base/memory.h"
#include "config/config_private.h"

#define MAX_DEPTH 8 /* YAML aliases can form cycles */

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

/* Parses `file` or, if that is NULL, `text`. `source` names the input in errors. The caller deletes
 * the document when this returns true. */
static bool parse_document(FILE *file, const char *text, const char *source,
                           yaml_document_t *document, char **error) {
  yaml_parser_t parser;
  if (!yaml_parser_initialize(&parser)) {
    *error = memory_format("%s: %s", source, strerror(errno));
    return false;
  }
  if (file) {
    yaml_parser_set_input_file(&parser, file);
  } else {
    yaml_parser_set_input_string(&parser, (const unsigned char *)text, strlen(text));
  }
  bool is_loaded = parse_next_document(&parser, source, document, error);
  if (is_loaded && !parse_end(&parser, source, error)) {
    yaml_document_delete(document);
    is_loaded = false;
  }
  yaml_parser_delete(&parser);
  return is_loaded;
}

static bool load_document(const char *path, yaml_document_t *document, char **error) {
  FILE *file = fopen(path, "re");
  if (!file) {
    *error = memory_format("file %s: %s", path, strerror(errno));
    return false;
  }
  char *source = memory_format("file %s", path);
  bool is_loaded = parse_document(file, NULL, source, document, error);
  free(source);
  fclose(file);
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

struct fault {
  const char *what;
  size_t line;
};

/* Converts a YAML node to JSON, with all scalars as strings. Errors are stored in `fault`. */
static struct json_object *json_of(yaml_document_t *document, int index, unsigned depth,
                                   struct fault *fault) {
  const yaml_node_t *node = yaml_document_get_node(document, index);
  const char *text = text_of(node);
  if (text) return json_object_new_string(text);
  if (node->type == YAML_SCALAR_NODE || depth == MAX_DEPTH) {
    *fault = (struct fault){depth == MAX_DEPTH ? "nested too deeply" : "a NUL byte",
                            node->start_mark.line + 1};
    return NULL;
  }
  if (node->type == YAML_SEQUENCE_NODE) {
    struct json_object *list = json_object_new_array();
    for (int *item = node->data.sequence.items.start; item < node->data.sequence.items.top;
         item++) {
      json_object_array_add(list, json_of(document, *item, depth + 1, fault));
    }
    return list;
  }
  struct json_object *mapping = json_object_new_object();
  for (yaml_node_pair_t *pair = node->data.mapping.pairs.start; pair < node->data.mapping.pairs.top;
       pair++) {
    const yaml_node_t *key = yaml_document_get_node(document, pair->key);
    const char *name = text_of(key);
    if (name && !json_object_object_get_ex(mapping, name, NULL)) {
      json_object_object_add(mapping, name, json_of(document, pair->value, depth + 1, fault));
    } else {
      *fault =
          (struct fault){name ? "duplicate key" : "a key is expected", key->start_mark.line + 1};
    }
  }
  return mapping;
}

/* Returns a list as JSON text, or NULL with `*error` set. */
static char *list_text(yaml_document_t *document, int index, const char *source, char **error) {
  struct fault fault = {0};
  const yaml_node_t *node = yaml_document_get_node(document, index);
  if (!node || node->type != YAML_SEQUENCE_NODE) {
    *error =
        memory_format("%s:%zu: a list is expected", source, node ? node->start_mark.line + 1 : 1);
    return NULL;
  }
  struct json_object *list = json_of(document, index, 0, &fault);
  char *text = NULL;
  if (fault.what) {
    *error = memory_format("%s:%zu: %s", source, fault.line, fault.what);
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
  if (is_inline ? parse_document(NULL, value, source, &document, error)
                : load_document(value, &document, error)) {
    text = list_text(&document, 1, source, error); /* libyaml numbers the root 1 */
    yaml_document_delete(&document);
  }
  free(source);
  return text;
}
