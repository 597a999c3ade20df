# Builds and runs the fuzz targets for tests/fuzz/run. Objects are kept in build-fuzz and rebuilt
# when a source file, a header or this file changes.
FUZZ_SECONDS ?= 30
FUZZ_CC ?= clang-22
OUT := build-fuzz

WARNINGS := -Wall -Wextra -Wformat=2 -Wconversion -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Werror
FLAGS := -std=c23 -O1 -g -D_GNU_SOURCE $(WARNINGS) -Ibroker -Iclient -Iclient/cli -Itests/fuzz \
  -I$(OUT)/gen -I$(shell pg_config --includedir) -fno-sanitize-recover=undefined
LIBRARIES := -lz -llz4 -lsnappy -lzstd -lisal -ljson-c -lpcre2-8 -lcjose -lcrypto -lm

PROTOCOLS := $(patsubst broker/protocol/%/wire/messages.tsv,%,$(wildcard broker/protocol/*/wire/messages.tsv))
HEADERS := $(PROTOCOLS:%=$(OUT)/gen/%_messages.h)

# The codecs and parsers are pure functions. They are linked as a static library, so that a target
# pulls in only the objects it calls and no event loop code.
SOURCES := $(filter-out %/version.c,$(wildcard broker/base/*.c broker/protocol/*/wire/*.c)) $(HEADERS:.h=.c)
SOURCES += $(wildcard broker/registry/format/*.c broker/registry/format/*/*.c)
SOURCES += $(addprefix broker/log/,batch.c columns.c headers.c packed.c record_headers.c)
SOURCES += $(addprefix broker/log/remote/,batch_rows.c block_layout.c block_reader.c object_writer.c \
  parquet_metadata.c parquet_page.c thrift.c)
SOURCES += broker/net/proxy_header.c
SOURCES += broker/auth/sasl_plain.c broker/auth/scram.c
SOURCES += broker/http/credentials.c broker/http/json_body.c broker/http/rest/record_json.c
SOURCES += $(addprefix broker/auth/,identity.c jose_json.c jwks.c jwt.c oauthbearer.c)

.SECONDARY:
.DELETE_ON_ERROR:

$(OUT)/gen/%_messages.h: broker/protocol/%/wire/messages.tsv tools/generate-messages
	@mkdir -p $(@D)
	tools/generate-messages -v protocol=$* $< >$@

$(OUT)/gen/%_messages.c: broker/protocol/%/wire/messages.tsv tools/generate-messages
	@mkdir -p $(@D)
	tools/generate-messages -v protocol=$* -v part=layouts $< >$@

$(OUT)/obj/%.o: %.c tests/fuzz/targets.mk | $(HEADERS)
	@mkdir -p $(@D)
	$(FUZZ_CC) $(FLAGS) $(SANITIZERS) -MMD -MP -c $< -o $@

SANITIZERS := -fsanitize=fuzzer-no-link,address,undefined
$(OUT)/obj/tests/fuzz/memory_ceiling.o: SANITIZERS :=

$(OUT)/libcodecs.a: $(SOURCES:%.c=$(OUT)/obj/%.o)
	rm -f $@
	ar rcs $@ $^

# The client library has an allocator of its own, so its objects come before the archive.
$(OUT)/bin/fuzz_client: $(patsubst %.c,$(OUT)/obj/%.o,$(wildcard client/lib/*.c) broker/net/tls_identity.c broker/net/tls_socket.c)
$(OUT)/bin/fuzz_client: LIBRARIES += -lssl -Wl,--wrap=connector_start

$(OUT)/bin/%: $(OUT)/obj/tests/fuzz/%.o $(OUT)/obj/tests/fuzz/memory_ceiling.o $(OUT)/libcodecs.a
	@mkdir -p $(@D)
	$(FUZZ_CC) -fsanitize=fuzzer,address,undefined -Wl,--wrap=LLVMFuzzerTestOneInput $(filter %.o,$^) $(filter %.a,$^) $(LIBRARIES) -o $@

run-%: $(OUT)/bin/%
	@mkdir -p $(OUT)/corpus/$* $(OUT)/artifacts
	@if $< -max_total_time=$(FUZZ_SECONDS) -max_len=65536 -timeout=10 -rss_limit_mb=2048 -print_final_stats=1 \
	    -artifact_prefix=$(OUT)/artifacts/$*- $(OUT)/corpus/$* >$(OUT)/$*.log 2>&1; then \
	  echo "$*: $$(sed -n 's/^stat::number_of_executed_units: *//p' $(OUT)/$*.log) inputs in $(FUZZ_SECONDS) s, nothing found"; \
	else \
	  echo "$*: FAILED, see $(OUT)/$*.log"; \
	  grep -E -m 5 'ERROR|SUMMARY|tests/fuzz/.*:[0-9]+: |Test unit written' $(OUT)/$*.log || tail -n 20 $(OUT)/$*.log; \
	  exit 1; \
	fi

-include $(shell find $(OUT)/obj -name '*.d' 2>/dev/null)
