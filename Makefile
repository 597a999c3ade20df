# Builds, tests and installs pgcursus. `make help` lists the targets.

SHELL      := /bin/bash
.SHELLFLAGS := -o pipefail -ec
MAKEFLAGS  += --no-builtin-rules
# Use all CPUs, unless this make or its parent has -j. `clean` must not run in parallel with a build.
ifeq ($(findstring -j,$(shell echo "$$MAKEFLAGS"))$(filter clean,$(MAKECMDGOALS)),)
MAKEFLAGS  += -j$(shell nproc)
endif
.DEFAULT_GOAL := build
.SECONDARY: # keep the objects of test programs

# ---------------------------------------------------------------- compiler
# The first recipe that uses CC looks for GCC 16, so other targets neither need nor install it. Exporting CC would
# expand it for every recipe; scripts and tests call tools/find-compiler themselves.
ifeq ($(origin CC),default)
CC = $(eval CC := $(or $(shell tools/find-compiler),$(error no compiler)))$(CC)
endif
# With a cross compiler as CC, this command runs the programs that the build itself needs.
EMULATOR ?=

# ---------------------------------------------------------------- flavours
# make SANITIZE=1 ... builds into build-asan/ with AddressSanitizer and UBSan.
# `make coverage` sets COVERAGE=1, which tests that call make inherit through the environment.
SANITIZE ?= 0
ifeq ($(SANITIZE),1)
BUILD    := build-asan
OPTIMIZE := -O1 -g3 -fno-omit-frame-pointer -fsanitize=address,undefined -fno-sanitize-recover=undefined
else ifeq ($(COVERAGE),1)
BUILD    := build-coverage
OPTIMIZE := -O0 -g --coverage -fprofile-update=atomic
else
BUILD    := build
OPTIMIZE := -O2 -g
endif

VERSION  := $(file <VERSION)
# WERROR=1 makes warnings errors. It is off by default, because another compiler may have other warnings.
WERROR   ?= 0
WARNINGS := -Wall -Wextra -Wformat=2 -Wconversion -Wshadow -Wstrict-prototypes -Wmissing-prototypes $(if $(filter 1,$(WERROR)),-Werror)
DEFINES  := -D_GNU_SOURCE
PG_CFLAGS := $(shell pkg-config --cflags libpq 2>/dev/null)
INCLUDES := -Ibench -Ibroker -Iclient -Iclient/cli -Iclient/lib -Itests/unit/support -I$(BUILD)/gen $(PG_CFLAGS)
EMBED_PATH := --embed-dir=sql --embed-dir=console --embed-dir=$(BUILD)

# -fhardened includes _FORTIFY_SOURCE, which needs optimisation and hides calls from AddressSanitizer. clang lacks the option.
# With -Wno-hardened, a packager's own flags take precedence without a warning. conda-forge's GCC would choose level 2,
# because it is configured for an old glibc.
HARDENED  = -fhardened -Wno-hardened $(if $(findstring _FORTIFY_SOURCE,$(CPPFLAGS) $(CFLAGS)),,-D_FORTIFY_SOURCE=3)
HARDENING = $(if $(filter -O0 -fsanitize=%,$(OPTIMIZE) $(CFLAGS))$(findstring clang,$(CC)),-fstack-protector-strong,$(HARDENED))

# CPPFLAGS, CFLAGS and LDFLAGS are the caller's, and come last. OWN_* are set per target.
# Debian's packages of debug symbols need the build ID, which conda-forge's GCC does not add by default.
ALL_CFLAGS  = -std=c23 $(OPTIMIZE) -fPIE $(HARDENING) $(WARNINGS) $(DEFINES) $(INCLUDES) $(EMBED_PATH) -pthread $(OWN_CFLAGS) $(CPPFLAGS) $(CFLAGS)
ALL_LDFLAGS = $(OPTIMIZE) -pthread -Wl,--build-id,-z,relro,-z,now,-z,noexecstack $(OWN_LDFLAGS) $(CFLAGS) $(LDFLAGS)
OWN_LDFLAGS := -pie
CODEC_LIBS  := -lz -llz4 -lsnappy -lzstd -lisal
BROKER_LIBS := $(CODEC_LIBS) -lev -lpq -ljson-c -lpcre2-8 -lyaml -lmicrohttpd -lcjose -lcurl -lexpat -lssl -lcrypto -lm
CLIENT_LIBS := $(CODEC_LIBS) -lssl -lcrypto -lm -pthread

# One short line a file; `make V=1` shows the commands, and V=quiet only warnings and errors.
V ?= 0
ifeq ($(V),1)
say =
Q   =
else ifeq ($(V),quiet)
say = @
Q   = @
else
say = @printf '  %-5s %s\n' $(1) $(2);
Q   = @
endif

# ---------------------------------------------------------------- sources
BROKER_SOURCES := $(filter-out broker/main.c,$(shell find broker -name '*.c' | LC_ALL=C sort))
LIBRARY_SOURCES := $(addprefix broker/base/,arena.c buffer.c clock.c crc32c.c file.c hash.c json_scan.c text.c text_address.c text_json.c) $(wildcard broker/base/compress*.c broker/protocol/crs2/wire/*.c) \
                   broker/net/tls_identity.c broker/net/tls_socket.c $(wildcard client/lib/*.c)
LIBRARY_HEADERS := client/lib/pgcursus.h client/lib/pgcursus_connection.h
LIBRARY_EXAMPLES := $(wildcard examples/c/*.c)
CLI_SOURCES    := $(shell find client/cli -name '*.c' | LC_ALL=C sort)
UNIT_SOURCES   := $(shell find tests/unit -name 'test_*.c' 2>/dev/null | LC_ALL=C sort)
UNIT_SUPPORT   := $(filter-out %/append_fixture.c,$(wildcard tests/unit/support/*.c))
SQL_FILES      := $(shell find sql -name '*.sql' | LC_ALL=C sort)

# Structs and layouts are generated for the protocols that have a message table.
MESSAGES       := $(patsubst broker/protocol/%/wire/messages.tsv,%_messages.h,$(wildcard broker/protocol/*/wire/messages.tsv))

object = $(patsubst %.c,$(BUILD)/obj/%.o,$(1))
BROKER_OBJECTS  := $(call object,$(BROKER_SOURCES)) $(MESSAGES:%.h=$(BUILD)/obj/gen/%.o)
LIBRARY_OBJECTS := $(patsubst %.c,$(BUILD)/obj/library/%.o,$(LIBRARY_SOURCES))
CLI_OBJECTS     := $(call object,$(CLI_SOURCES)) $(BUILD)/obj/gen/command_fields.o $(BUILD)/obj/gen/check_names.o
UNIT_PROGRAMS   := $(patsubst tests/unit/%.c,$(BUILD)/tests/%,$(UNIT_SOURCES))

# These tests replace single functions, for example to make allocations fail.
$(BUILD)/tests/library/test_memory: private OWN_LDFLAGS += -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc
$(BUILD)/tests/http/test_warnings: private OWN_LDFLAGS += -Wl,--wrap=listener_connection_count

.PHONY: build
build: $(BUILD)/pgcursusd $(BUILD)/pgcursus $(BUILD)/libpgcursus.a $(BUILD)/pgcursus.sql ## the broker, the CLI, the client library and the schema

# Names the missing libraries before anything is compiled.
$(BUILD)/libraries-found: tools/check-libraries
	$(Q)CC='$(CC)' CPPFLAGS='$(CPPFLAGS)' CFLAGS='$(CFLAGS)' tools/check-libraries && mkdir -p $(@D) && touch $@

define compile
	$(call say,CC,$<)mkdir -p $(@D)
	$(Q)$(CC) $(ALL_CFLAGS) -MMD -MP -c $< -o $@
endef
$(BUILD)/obj/%.o: %.c | $(BUILD)/libraries-found $(MESSAGES:%=$(BUILD)/gen/%)
	$(compile)

# The client library may be linked dynamically, and must not abort its host program on a failed assertion.
$(BUILD)/obj/library/%.o: OWN_CFLAGS += -fPIC -DNDEBUG
$(BUILD)/obj/library/%.o: %.c | $(BUILD)/libraries-found
	$(compile)

$(call object,broker/base/version.c): VERSION
$(call object,broker/base/version.c): private OWN_CFLAGS += -DPGCURSUS_VERSION='"$(VERSION)"'

SCHEMA_SOURCES := tools/schema-script tools/sql-comments broker/db/session_settings.h $(SQL_FILES) $(shell find sql -type d)

.PHONY: schema
schema: $(BUILD)/pgcursus.sql ## the schema as one SQL file, build/pgcursus.sql; needs no compiler

$(BUILD)/pgcursus.sql: $(SCHEMA_SOURCES)
	$(call say,SQL,$@)mkdir -p $(@D)
	$(Q)tools/schema-script sql > $@.tmp && mv $@.tmp $@

# $(call checksum-rows,FOLDER) prints the rows of embedded_checksums.
checksum-rows = tools/schema-script --checksums $(1) | sed 's/^\([^ ]*\) \(.*\)/{"\2", "\1"},/'

$(call object,broker/db/embedded_sql.c): $(BUILD)/pgcursus.sql $(BUILD)/gen/schema_checksum_rows.h
$(BUILD)/gen/schema_checksum_rows.h: $(SCHEMA_SOURCES)
	$(call say,GEN,$@)mkdir -p $(@D)
	$(Q)$(call checksum-rows,sql) > $@.tmp && mv $@.tmp $@

# The console's modules and React are bundled into one file. esbuild drops the types, which `make lint` checks.
export NODE_MODULES ?= /usr/share/nodejs
$(call object,broker/http/management/pages.c): $(BUILD)/console.js
$(BUILD)/console.js: $(wildcard console/src/*.tsx console/src/*/*.ts console/src/*/*.tsx) | $(BUILD)/libraries-found
	$(call say,JS,$@)NODE_PATH=$(NODE_MODULES) esbuild console/src/main.tsx --bundle --minify --format=esm --jsx=automatic \
	  --define:process.env.NODE_ENV='"production"' --log-level=warning --outfile=$@

$(call object,broker/topic/topic_configs.c): $(BUILD)/gen/topic_config_rows.h
$(BUILD)/gen/topic_config_rows.h: tools/generate-topic-configs sql/functions/internal/topic/settings.sql
	$(call say,GEN,$@)mkdir -p $(@D)
	$(Q)$^ > $@.tmp && mv $@.tmp $@

# A protocol's message structs and their wire layouts. They are generated before anything is compiled.
$(BUILD)/gen/%_messages.h $(BUILD)/gen/%_messages.c &: tools/generate-messages broker/protocol/%/wire/messages.tsv
	$(call say,GEN,$(BUILD)/gen/$*_messages.c)mkdir -p $(@D)
	$(Q)tools/generate-messages -v protocol=$* broker/protocol/$*/wire/messages.tsv > $(BUILD)/gen/$*_messages.h
	$(Q)tools/generate-messages -v protocol=$* -v part=layouts broker/protocol/$*/wire/messages.tsv > $(BUILD)/gen/$*_messages.c

# The fields of every CRS2 command, so that the CLI can report a misspelled one.
$(BUILD)/gen/command_fields.c: $(BUILD)/list-commands
	$(call say,GEN,$@)
	$(Q)$(EMULATOR) $< --fields > $@.tmp && mv $@.tmp $@

# The names of the doctor's checks, so that the CLI can report a misspelled one.
$(BUILD)/gen/check_names.c: tools/list-checks $(wildcard sql/functions/internal/check/*.sql) \
                            broker/http/management/warnings.c broker/http/management/api_checks.c client/cli/commands/doctor.c
	$(call say,GEN,$@)
	$(Q)mkdir -p $(@D) && $^ > $@.tmp && mv $@.tmp $@

$(BUILD)/obj/gen/%.o: $(BUILD)/gen/%.c | $(BUILD)/libraries-found
	$(compile)

$(BUILD)/libbroker.a: $(BROKER_OBJECTS)
	$(call say,AR,$@)rm -f $@
	$(Q)ar rcs $@ $^

# One object that exports only pgcursus_*, so that no symbol can clash with the host program's.
$(BUILD)/obj/libpgcursus.o: $(LIBRARY_OBJECTS)
	$(call say,LD,$@)$$($(CC) -print-prog-name=ld) -r $^ -o $@
	$(Q)$$($(CC) -print-prog-name=objcopy) --wildcard --keep-global-symbol='pgcursus_*' $@

$(BUILD)/libpgcursus.a: $(BUILD)/obj/libpgcursus.o
	$(call say,AR,$@)rm -f $@
	$(Q)ar rcs $@ $^

# Raise the number on every incompatible ABI change.
SHARED_LIBRARY := libpgcursus.so.0
# A thread that resolves a name may outlive its session, so dlclose() must not unload the code.
$(BUILD)/$(SHARED_LIBRARY): OWN_LDFLAGS := -shared -Wl,-z,nodelete
$(BUILD)/$(SHARED_LIBRARY): $(BUILD)/obj/libpgcursus.o
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) -Wl,-soname,$(@F) $< $(CLIENT_LIBS) -o $@

$(BUILD)/pgcursusd: $(BUILD)/obj/broker/main.o $(BUILD)/libbroker.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(BROKER_LIBS) -o $@

# For the upgrade tests: builds the broker OUTPUT with the SQL files in FOLDER.
.PHONY: next-release
next-release: $(BUILD)/obj/broker/main.o $(BUILD)/libbroker.a
	$(Q)mkdir -p $(OUTPUT).gen
	$(Q)tools/schema-script $(FOLDER) > $(OUTPUT).gen/pgcursus.sql
	$(Q)$(call checksum-rows,$(FOLDER)) > $(OUTPUT).gen/schema_checksum_rows.h
	$(Q)$(CC) -I$(OUTPUT).gen --embed-dir=$(OUTPUT).gen --embed-dir=$(FOLDER) $(ALL_CFLAGS) -c broker/db/embedded_sql.c -o $(OUTPUT).o
	$(Q)$(CC) $(ALL_LDFLAGS) $(OUTPUT).o $^ $(BROKER_LIBS) -o $(OUTPUT)

# The broker with the protocol in tests/toy, whose protocol table replaces broker/protocols.c.
$(BUILD)/pgcursusd-toy: $(call object,$(wildcard tests/toy/*.c)) $(BUILD)/obj/broker/main.o $(BUILD)/libbroker.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(BROKER_LIBS) -o $@

# The broker in which each allocation of a request fails once.
$(BUILD)/pgcursusd-failing: private OWN_LDFLAGS += -Wl,--wrap=arena_try_allocate,--wrap=arena_try_allocate_zeroed,--wrap=arena_copy
$(BUILD)/pgcursusd-failing: $(call object,tests/fuzz/failing_arena.c) $(BUILD)/obj/broker/main.o $(BUILD)/libbroker.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(BROKER_LIBS) -o $@

# The S3 client alone, controlled through standard input.
$(BUILD)/s3-driver: $(call object,tests/support/s3_driver.c) $(BUILD)/libbroker.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(BROKER_LIBS) -o $@

# libbroker.a supplies the buffers and codecs that the client library does not export.
$(BUILD)/pgcursus: $(CLI_OBJECTS) $(BUILD)/libpgcursus.a $(BUILD)/libbroker.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(CLIENT_LIBS) -lev -lpq -ljson-c -lpcre2-8 -lrdkafka -lcurl -o $@

$(BUILD)/pgcursus-bench: $(call object,$(wildcard bench/load/*.c)) $(filter-out %/main.o %/import.o $(BUILD)/obj/client/cli/import/%,$(CLI_OBJECTS)) \
                         $(BUILD)/libpgcursus.a $(BUILD)/libbroker.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(CLIENT_LIBS) -lev -lpq -ljson-c -lpcre2-8 -o $@

# libpgcursus, controlled through standard input.
$(BUILD)/library-driver: private OWN_LDFLAGS += -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc \
                                                -Wl,--wrap=clock_gettime,--wrap=getaddrinfo,--wrap=SSL_CTX_new
$(BUILD)/library-driver: $(call object,tests/support/library_driver.c) $(BUILD)/libpgcursus.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(CLIENT_LIBS) -o $@

# The exactly-once example, for the suite `applications`.
$(BUILD)/observed-example: private OWN_LDFLAGS += -Wl,--wrap=pgcursus_consumer_open,--wrap=pgcursus_transaction_commit
$(BUILD)/observed-example: $(call object,examples/c/exactly_once.c tests/applications/programs/observer.c) $(BUILD)/libpgcursus.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(CLIENT_LIBS) -o $@

$(BUILD)/kafka-load: $(call object,bench/kafka_load.c) $(BUILD)/libbroker.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(BROKER_LIBS) -lrdkafka -o $@

$(BUILD)/pgcursus-floor: $(call object,bench/floor.c) $(BUILD)/libbroker.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(BROKER_LIBS) -o $@

# For the tests in which query engines read objects of tiered storage.
$(BUILD)/write-object: $(call object,tests/support/write_object.c) $(BUILD)/libbroker.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(BROKER_LIBS) -o $@

$(BUILD)/list-%: $(BUILD)/obj/tools/list_%.o $(BUILD)/libbroker.a
	$(call say,LD,$@)$(CC) $(ALL_LDFLAGS) $^ $(BROKER_LIBS) -o $@

# Each unit test is a separate program, so it can replace a module with a fake. append_fixture.c needs the real
# modules, and is linked only where it is used.
$(addprefix $(BUILD)/tests/log/test_append,_batch _order) $(BUILD)/tests/log/test_append: $(call object,tests/unit/support/append_fixture.c)
$(BUILD)/tests/%: $(BUILD)/obj/tests/unit/%.o $(call object,$(UNIT_SUPPORT)) $(BUILD)/libbroker.a $(BUILD)/libpgcursus.a
	$(call say,LD,$@)mkdir -p $(@D)
	$(Q)$(CC) $(ALL_LDFLAGS) $(filter %.o,$^) $(filter %.a,$^) $(BROKER_LIBS) -lcmocka -o $@

-include $(shell find $(BUILD)/obj -name '*.d' 2>/dev/null)

# ---------------------------------------------------------------- development
# tools/packages.txt has the groups of Debian packages. `make` and `make install` install none.
.PHONY: deps
deps: ## install the missing Debian packages (root or sudo); nothing when all are there
	@tools/install-packages development

.PHONY: deps-build
deps-build: ## install only the packages that `make` needs
	@tools/install-packages build

# Libraries, programs and a PostgreSQL server from anywhere are used if they are there.
.PHONY: deps-run
deps-run:
	@tools/install-packages run $$(CC='$(CC)' CPPFLAGS='$(CPPFLAGS)' tools/check-libraries 2>/dev/null || echo build) \
	  $$(tools/private-postgres programs >/dev/null 2>&1 || echo server)

# Every recipe finds the Python of tools/python-environment first. pyproject.toml has its groups of packages.
export PATH := $(CURDIR)/build/python/bin:$(PATH)

.PHONY: lock
lock: ## update requirements.lock after a change of pyproject.toml; with UPGRADE=1, to the latest releases
	@tools/python-environment lock
	@uv pip compile --quiet --no-annotate --custom-compile-command='make lock' --output-file=requirements.lock $(if $(UPGRADE),--upgrade) \
	  $(addprefix --group=,slow-test bench lint dist coverage lock)

# Debian has no small S3 server. The tests that need one are skipped if it cannot be installed.
.PHONY: deps-test
deps-test:
	@tools/install-packages test
	@tools/python-environment test
	@tools/private-s3 install >/dev/null || true

.PHONY: deps-test-full
deps-test-full: deps-test
	@tools/install-packages slow-test
	@tools/python-environment slow-test

.PHONY: deps-bench
deps-bench:
	@tools/install-packages test java
	@tools/python-environment bench

# Debian's ESLint is too old to parse the console, and Debian 12 has no Prettier. Its Go is too old for the example.
.PHONY: deps-lint
deps-lint:
	@tools/install-packages development lint
	@tools/python-environment lint
	@tools/javascript/install build/javascript
	@go -C examples/worker/go mod download || { echo "cannot download the Go example's modules, which needs Go 1.27" >&2; exit 1; }

.PHONY: run
run: deps-run ## a private PostgreSQL under .run/ and one broker on 127.0.0.1:9000, HTTP on 9080
	@$(MAKE) --no-print-directory build
	@exec setpriv --pdeathsig TERM tools/run

.PHONY: run-tiered
run-tiered: deps-run ## like `make run`, with a private S3 server for tiered storage; needs garage or micromamba
	@$(MAKE) --no-print-directory build
	@exec setpriv --pdeathsig TERM tools/run --tiered

.PHONY: demo
demo: ## the traffic of a small web shop, for the broker of `make run`; Ctrl-C stops it
	@tools/install-packages demo
	@tools/python-environment demo
	@tools/demo

.PHONY: cluster
cluster: ## three PostgreSQL servers under Patroni, three brokers and HAProxy on 127.0.0.1:9000
	@tools/install-packages cluster
	@tools/python-environment cluster
	@$(MAKE) --no-print-directory build
	@tools/cluster

.PHONY: unit
unit: $(UNIT_PROGRAMS) $(BUILD)/pgcursusd-toy $(BUILD)/pgcursusd-failing $(BUILD)/pgcursus-bench $(BUILD)/list-operations $(BUILD)/write-object $(BUILD)/s3-driver $(BUILD)/observed-example ## build the unit tests and the programs that only tests run

# $(call build-quietly,TARGETS)
build-quietly = $(MAKE) --question $(1) >/dev/null 2>&1 || { echo "building"; $(MAKE) --silent V=$(if $(filter 1,$(V)),1,quiet) $(1); }

TESTED := installable unit
# A test often waits for PostgreSQL or for a timer, so there are more workers than cores.
TEST_JOBS ?= $(shell jobs=$$(($$(nproc) + 2)); echo $$((jobs < 12 ? jobs : 12)))

# $(call run-tests,TIERS,DEFAULT PATHS[,PREFIX]). TESTS has other paths, and options for pytest; see tests/README.md.
# pytest compiles each test module once, if it may keep the result.
define run-tests
	+@$(call build-quietly,$(TESTED))
	@PGCURSUS_BUILD=$(BUILD) PYTHONDONTWRITEBYTECODE= $(3) pytest --config-file=tests/pytest.ini --quiet --numprocesses=$(TEST_JOBS) \
	  $(addprefix --tier=,$(1)) $(TESTS) $(if $(findstring tests,$(TESTS)),,$(2))
endef

.PHONY: test
test: deps-test ## the quick tests: of C modules, of SQL functions, and end to end
	$(call run-tests,quick,tests)

.PHONY: test-gate
test-gate: deps-test-full ## the tests that CI adds to `make test`
	$(call run-tests,gate,tests)

.PHONY: test-full
test-full: deps-test-full ## all tests that run on one machine
	$(call run-tests,quick gate slow,tests)

.PHONY: smoke-asan
smoke-asan: ## a broker under AddressSanitizer and UBSan, with the tests that are marked `smoke`
	@$(MAKE) --no-print-directory SANITIZE=1 TESTED='build build-asan/list-operations' test TESTS='tests/e2e -m smoke'

POSTGRES_VERSIONS ?= 16 17 18 19

.PHONY: test-versions
test-versions: ## `make test` and `make test-gate` on POSTGRES_VERSIONS: major versions, or directories with their programs
	@for version in $(POSTGRES_VERSIONS); do \
	  for programs in $$version /usr/lib/postgresql/$$version/bin; do [ ! -x $$programs/initdb ] || break; done; \
	  [ -x $$programs/initdb ] || programs=$$(tools/conda-environment postgresql=$$version); \
	  $$programs/postgres --version; \
	  PGCURSUS_POSTGRES_BIN=$$programs $(MAKE) --no-print-directory --jobs=1 test test-gate; \
	done

TIMES ?= 1

.PHONY: stress
stress: $(if $(TESTS),deps-test-full,deps-test) ## `make test`, or any TESTS, TIMES (1) times, beside a busy loop and with paused servers
	$(call run-tests,$(if $(TESTS),quick gate slow,quick),tests,tests/stress --times=$(TIMES) $(if $(TESTS),--interval=3))

.PHONY: test-containers
test-containers: deps-test-full ## build the images, and run them and the Compose files; needs Docker
	docker compose --file deploy/patroni/compose.yaml build
	docker build --tag pgcursus-standalone --target standalone .
	$(call run-tests,platform,tests/containers)

.PHONY: test-platforms
test-platforms: deps-test-full ## Debian 12 and 13, arm64, Kubernetes, Keycloak and managed PostgreSQL; needs root and micromamba
	@tools/install-packages platforms
	$(call run-tests,platform,tests/platforms)

SOAK_SECONDS ?= 1800

.PHONY: soak
soak: deps-test ## all clients under all faults for SOAK_SECONDS (1800); SEED (random), FAULTS and SLOWDOWN are optional
	@tools/install-packages java
	@$(MAKE) --no-print-directory build
	@PGCURSUS_BUILD=$(BUILD) python3 tests/fault/combined.py --seconds $(SOAK_SECONDS) \
	  --streams-application --python-workers --check-growth --seed $(or $(SEED),$$SRANDOM) $(if $(FAULTS),--faults $(FAULTS)) \
	  $(if $(SLOWDOWN),--slowdown $(SLOWDOWN))

PLOT ?= .run/soak-volume/soak-volume.svg

.PHONY: soak-volume
soak-volume: deps-bench ## 20 million records and 500,000 jobs in SOAK_SECONDS (1800), without faults; draws PLOT
	@$(MAKE) --no-print-directory build
	@status=0; PGCURSUS_BUILD=$(BUILD) python3 tests/fault/volume.py --seconds $(SOAK_SECONDS) \
	  $(if $(SLOWDOWN),--slowdown $(SLOWDOWN)) || status=$$?; \
	  python3 tests/fault/volume_plot.py $(PLOT); exit $$status

FAILOVERS ?= 20

.PHONY: failovers
failovers: deps-test-full ## the fault checker on a Patroni cluster, until FAILOVERS (20) have happened; needs root
	@$(MAKE) --no-print-directory build
	@PGCURSUS_BUILD=$(BUILD) python3 tests/fault/combined.py --patroni --failovers $(FAILOVERS) \
	  --faults primary_killed,switchover,primary_isolated

.PHONY: pictures
pictures: ## update the screenshots in docs/ from the demo
	@CONSOLE_PICTURES=$(CURDIR)/docs/pictures $(MAKE) --no-print-directory test-full TESTS=tests/console/test_pictures.py

.PHONY: asan
asan: ## `make test-full` under AddressSanitizer and UBSan
	@$(MAKE) --no-print-directory SANITIZE=1 test-full

.PHONY: coverage
coverage: deps-test ## line coverage of C and SQL by the tests of CI, in build-coverage/report
	@tools/python-environment coverage
	+@$(call build-quietly,COVERAGE=1 installable unit)
	@find build-coverage/obj -name '*.gcda' -delete # the counts of earlier runs, and of programs that the build ran
	@rm -rf build-coverage/profiles build-coverage/report
	@status=0; $(MAKE) --no-print-directory COVERAGE=1 --jobs=1 --keep-going test test-gate || status=$$?; \
	  PGCURSUS_BUILD=build-coverage python3 -B tests/support/line_coverage.py; exit $$status

.PHONY: bench
bench: deps-bench ## each feature's CPU time against plain SQL, worst first; without BENCH_OPTIONS, then bench-throughput
	@$(MAKE) --no-print-directory build
	@bench/features $(BENCH_OPTIONS)
	@$(if $(BENCH_OPTIONS),,$(MAKE) --no-print-directory bench-throughput)

.PHONY: bench-throughput
bench-throughput: deps-bench ## the raw-SQL floor and the broker under the same load, as ratios
	@$(MAKE) --no-print-directory build $(BUILD)/pgcursus-bench $(BUILD)/pgcursus-floor $(BUILD)/kafka-load
	@bench/run $(BENCH_OPTIONS)

.PHONY: bench-kafka
bench-kafka: deps-bench ## pgcursus and Apache Kafka under the same load, from Kafka's own tools
	@$(MAKE) --no-print-directory build
	@bench/kafka $(BENCH_OPTIONS)

.PHONY: figures
figures: deps-bench ## measure docs/reference/figures.md again, or only its SECTIONS; needs an idle machine
	@$(MAKE) --no-print-directory build $(BUILD)/pgcursus-bench $(BUILD)/pgcursus-floor $(BUILD)/kafka-load
	@PGCURSUS_BUILD=$(BUILD) bench/figures $(SECTIONS)

.PHONY: fuzz
fuzz: deps-test ## every fuzz target for FUZZ_SECONDS (30) each
	@tools/install-packages fuzz
	@$(MAKE) --no-print-directory installable
	@tests/fuzz/run
	@PGCURSUS_TEST_SEED=$${PGCURSUS_TEST_SEED:-$$RANDOM} FUZZ_SECONDS=$${FUZZ_SECONDS:-30} \
	  pytest tests/e2e/security/test_request_limits.py::test_no_generated_request_exhausts_memory_or_holds_the_event_loop

C_FILES := $(shell find broker client bench examples tests -name '*.[ch]' 2>/dev/null | LC_ALL=C sort)

.PHONY: fmt
fmt: deps-lint ## format the C, Python, TypeScript and Go sources
	@clang-format-14 -i $(C_FILES)
	@tools/format-python
	@build/javascript/node_modules/.bin/prettier --log-level warn --write console/src console/assets/*.js examples/worker/node/*.ts
	@gofmt -w examples

# The programs whose output tools/docs turns into pages.
LISTERS := $(patsubst tools/list_%.c,$(BUILD)/list-%,$(wildcard tools/list_*.c)) $(BUILD)/pgcursus

.PHONY: lint
lint: deps-lint ## formatting, types, static analysis, and generated pages
	+@$(call build-quietly,$(LISTERS))
	@tools/lint

.PHONY: analyze
analyze: ## the static analyzer at full depth, on FILES or (for half an hour) on all C files
	@tools/install-packages development lint
	+@$(call build-quietly,$(LISTERS))
	@tools/lint --analyze $(FILES)

.PHONY: docs
docs: $(LISTERS) ## regenerate the pages in docs/reference, and docs/internals/schema.sql; needs PostgreSQL
	@tools/python-environment test
	@tools/docs

.PHONY: site
site: ## the documentation as a web site in build/site; fails on a broken link
	@tools/install-packages site
	@tools/python-environment site
	@tools/site/install build/site-tools
	@NO_MKDOCS_2_WARNING=1 python3 -B -m mkdocs build --config-file tools/site/mkdocs.yml

# ---------------------------------------------------------------- installing
PREFIX     ?= /usr/local
BINDIR     ?= $(PREFIX)/bin
LIBDIR     ?= $(PREFIX)/lib
INCLUDEDIR ?= $(PREFIX)/include
DATADIR    ?= $(PREFIX)/share
MANDIR     ?= $(DATADIR)/man
COMPLETION := bash-completion/completions/pgcursus zsh/site-functions/_pgcursus fish/vendor_completions.d/pgcursus.fish

# The manual pages are generated from --help and from the library's header.
MANUAL := $(addprefix $(BUILD)/man/,pgcursus.1 libpgcursus.3 pgcursusd.8)
$(MANUAL): tools/manual-page $(LIBRARY_HEADERS) $(BUILD)/pgcursusd $(BUILD)/pgcursus
	$(call say,MAN,$@)mkdir -p $(@D)
	$(Q)python=$$(tools/find-python); "$$python" tools/manual-page $(BUILD) $(@F) > $@.tmp && mv $@.tmp $@

.PHONY: installable
installable: build $(BUILD)/$(SHARED_LIBRARY) $(MANUAL)

.PHONY: install
install: installable ## programs, library, schema, manual and completion, below PREFIX (/usr/local) in DESTDIR
	$(Q)install -D -m 755 -t $(DESTDIR)$(BINDIR) $(BUILD)/pgcursusd $(BUILD)/pgcursus
	$(Q)install -D -m 644 -t $(DESTDIR)$(INCLUDEDIR) $(LIBRARY_HEADERS)
	$(Q)install -D -m 644 -t $(DESTDIR)$(DATADIR)/pgcursus/examples $(LIBRARY_EXAMPLES)
	$(Q)install -D -m 644 -t $(DESTDIR)$(LIBDIR) $(BUILD)/libpgcursus.a $(BUILD)/$(SHARED_LIBRARY)
	$(Q)install -D -m 644 -t $(DESTDIR)$(DATADIR)/pgcursus $(BUILD)/pgcursus.sql
	$(Q)ln -sf $(SHARED_LIBRARY) $(DESTDIR)$(LIBDIR)/libpgcursus.so
	$(Q)sed 's|@INCLUDEDIR@|$(INCLUDEDIR)|; s|@LIBDIR@|$(LIBDIR)|; s|@LIBS@|$(CLIENT_LIBS)|; s|@VERSION@|$(VERSION)|' \
	  client/lib/libpgcursus.pc.in | install -D -m 644 /dev/stdin $(DESTDIR)$(LIBDIR)/pkgconfig/libpgcursus.pc
	$(Q)for page in $(MANUAL); do install -D -m 644 -t $(DESTDIR)$(MANDIR)/man$${page##*.} $$page; done
	$(Q)for file in $(COMPLETION); do \
	  $(BUILD)/pgcursus completion $${file%%[-/]*} | install -D -m 644 /dev/stdin $(DESTDIR)$(DATADIR)/$$file; done
	@echo "installed in $(DESTDIR)$(PREFIX)"

.PHONY: uninstall
uninstall: ## remove the files of `make install`
	$(Q)rm -f $(addprefix $(DESTDIR)$(BINDIR)/,pgcursusd pgcursus) $(addprefix $(DESTDIR)$(INCLUDEDIR)/,$(notdir $(LIBRARY_HEADERS))) \
	  $(addprefix $(DESTDIR)$(LIBDIR)/,libpgcursus.a libpgcursus.so $(SHARED_LIBRARY) pkgconfig/libpgcursus.pc) \
	  $(foreach page,$(MANUAL),$(DESTDIR)$(MANDIR)/man$(subst .,,$(suffix $(page)))/$(notdir $(page))) \
	  $(addprefix $(DESTDIR)$(DATADIR)/,$(COMPLETION) pgcursus/pgcursus.sql $(subst examples/c/,pgcursus/examples/,$(LIBRARY_EXAMPLES)))

.PHONY: dist
dist: ## source archive, Debian and Python packages, schema, SBOM and checksums in build/dist
	@tools/install-packages dist
	@tools/python-environment dist
	@tools/dist $(BUILD)/dist

.PHONY: test-dist
test-dist: dist ## install, start, upgrade and purge the packages in a clean Debian system; needs root
	@tools/install-packages test-dist
	@tests/packages/run $(BUILD)/dist

.PHONY: clean
clean: ## remove what was built (never .run/)
	rm -rf build build-asan build-coverage build-fuzz

.PHONY: help
help:
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' Makefile | expand -t 12
