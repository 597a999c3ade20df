/* OpenSSL's own form of RFC 2253 differs from Java's: it has names for more attributes, escapes
 * other characters, and reverses the attributes within a multi-valued name. An ACL entry from Kafka
 * has to match byte for byte, so the subject is written here. */
#include "net/certificate_names.h"

#include <openssl/x509.h>
#include <stdbool.h>
#include <string.h>

#include "base/buffer.h"
#include "base/hex.h"
#include "base/memory.h"

/* Any other attribute is written as its OID, with its value in hexadecimal. */
static const struct {
  int nid;
  const char *keyword;
} keywords[] = {
    {NID_commonName, "CN"},
    {NID_localityName, "L"},
    {NID_stateOrProvinceName, "ST"},
    {NID_organizationName, "O"},
    {NID_organizationalUnitName, "OU"},
    {NID_countryName, "C"},
    {NID_streetAddress, "STREET"},
    {NID_domainComponent, "DC"},
    {NID_userId, "UID"},
};

static bool has_type(const ASN1_STRING *value, unsigned long types) {
  return ASN1_tag2bit(ASN1_STRING_type(value)) & types;
}

/* Returns the length of the UTF-8 text, or -1. The caller frees `*text` with OPENSSL_free(). */
static int decode(const ASN1_STRING *value, unsigned char **text) {
  int length = ASN1_STRING_to_UTF8(text, value);
  /* OpenSSL reads the types that allow only ASCII as Latin-1. */
  bool must_be_ascii = !has_type(
      value, B_ASN1_UTF8STRING | B_ASN1_BMPSTRING | B_ASN1_UNIVERSALSTRING | B_ASN1_T61STRING);
  return must_be_ascii && length != ASN1_STRING_length(value) ? -1 : length;
}

static bool is_padding(unsigned char character) {
  return character == ' ' || character == '\r';
}

static bool append_text(struct buffer *out, const ASN1_STRING *value) {
  unsigned char *text = NULL;
  int length = decode(value, &text), start = 0, end = length;
  while (start < length && is_padding(text[start])) start++;
  while (end > start && is_padding(text[end - 1])) end--;
  for (int i = 0; i < length; i++) {
    if (text[i] == '\0') {
      buffer_append_text(out, "\\00");
      continue;
    }
    if (i < start || i >= end || strchr(",=+<>#;\"\\", text[i])) buffer_append_u8(out, '\\');
    buffer_append_u8(out, text[i]);
  }
  OPENSSL_free(text);
  return length >= 0;
}

static bool append_encoding(struct buffer *out, const ASN1_STRING *value) {
  unsigned char *bytes = NULL;
  int length = i2d_ASN1_PRINTABLE(value, &bytes);
  buffer_append_u8(out, '#');
  if (length > 0) hex_append(out, slice_of(bytes, (size_t)length));
  OPENSSL_free(bytes);
  return length > 0;
}

static bool append_attribute(struct buffer *out, const X509_NAME_ENTRY *attribute) {
  const ASN1_OBJECT *type = X509_NAME_ENTRY_get_object(attribute);
  const ASN1_STRING *value = X509_NAME_ENTRY_get_data(attribute);
  for (size_t i = 0; i < sizeof keywords / sizeof *keywords; i++) {
    if (keywords[i].nid != OBJ_obj2nid(type)) continue;
    buffer_append_format(out, "%s=", keywords[i].keyword);
    bool is_text = has_type(value, B_ASN1_PRINTABLESTRING | B_ASN1_T61STRING | B_ASN1_IA5STRING |
                                       B_ASN1_BMPSTRING | B_ASN1_UTF8STRING);
    return is_text ? append_text(out, value) : append_encoding(out, value);
  }
  char oid[128];
  int length = OBJ_obj2txt(oid, sizeof oid, type, 1);
  if (length <= 0 || (size_t)length >= sizeof oid) return false;
  buffer_append_format(out, "%s=", oid);
  return append_encoding(out, value);
}

static int set_of(const X509_NAME *subject, int index) {
  return X509_NAME_ENTRY_set(X509_NAME_get_entry(subject, index));
}

/* The sets of attributes come in reverse order, and the attributes of one set in their own. */
char *certificate_subject(const X509 *certificate) {
  const X509_NAME *subject = X509_get_subject_name(certificate);
  struct buffer out = {0};
  bool is_valid = true;
  for (int end = X509_NAME_entry_count(subject), start; is_valid && end > 0; end = start) {
    start = end - 1;
    while (start > 0 && set_of(subject, start - 1) == set_of(subject, start)) start--;
    for (int i = start; is_valid && i < end; i++) {
      if (out.length) buffer_append_u8(&out, i == start ? ',' : '+');
      is_valid = append_attribute(&out, X509_NAME_get_entry(subject, i));
    }
  }
  char *text = is_valid ? memory_copy_slice(buffer_slice(&out)) : NULL;
  buffer_release(&out);
  return text;
}

char *certificate_common_name(const X509 *certificate) {
  const X509_NAME *subject = X509_get_subject_name(certificate);
  int index = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  if (index < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, index) >= 0) return NULL;
  unsigned char *text = NULL;
  int length = decode(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index)), &text);
  bool is_valid = length > 0 && !memchr(text, 0, (size_t)length);
  char *name = is_valid ? memory_copy_slice(slice_of(text, (size_t)length)) : NULL;
  OPENSSL_free(text);
  return name;
}
