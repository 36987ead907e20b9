# `make run` shows Weir at work, `make test` runs the tests; both install what is missing.
# Build results and downloads are kept outside of the checkout, in WEIR_CACHE.

WEIR_CACHE ?= $(HOME)/.cache/weir
export WEIR_CACHE
export CARGO_TARGET_DIR ?= $(WEIR_CACHE)/target
export PATH := $(WEIR_CACHE)/tools/bin:$(PATH)
# The tests' Python packages are installed without bytecode, and compiled on first use.
unexport PYTHONDONTWRITEBYTECODE
# rustc allocates with jemalloc, and is faster with huge pages.
export MALLOC_CONF ?= thp:always,metadata_thp:always
CARGO := tools/cargo.sh
PHASE := tools/phase.sh
# The dashboard is built once, and every Cargo profile embeds that bundle. Set the variable to embed your own.
ifndef WEIR_DASHBOARD_DIST
export WEIR_DASHBOARD_DIST := $(abspath $(CARGO_TARGET_DIR))/dashboard
BUILD_DASHBOARD := tools/setup.sh dashboard && $(PHASE) "build: dashboard" tools/dashboard.sh build $(WEIR_DASHBOARD_DIST)
endif
CARGO_WEIR = $(CARGO) build --locked --package weir $(if $(FEATURES),--features $(FEATURES))
# $(call given,NAMES) is not empty if the command line sets one of these variables.
given = $(findstring command,$(foreach name,$(1),$(origin $(name))))

.PHONY: run test test-python test-dashboard test-full test-differential fuzz build package lint audit setup debug dashboard chart-install-test
.PHONY: bench-weir bench-nexmark bench-pipelines bench-recovery bench-rescale bench-large-state bench-barrier bench-scaling bench-ttl

run: debug
	@tools/demo.sh $(CARGO_TARGET_DIR)/debug/weir

# Built with the features of the whole workspace, so that the tests compile no dependency a second time.
debug: setup
	@$(PHASE) "build: binary" $(CARGO) build --locked --workspace --bin weir

# TEST=text runs only the Rust tests whose name contains the text.
test: test-setup dashboard
	$(if $(call given,CRATE),$(error CRATE belongs to make test-crate))
	$(if $(call given,ALL SHARD ROTATION),$(error ALL, SHARD and ROTATION belong to make test-full))
	tools/test.sh $(if $(TEST),rust $(TEST),short)

# Runs the unit tests of one crate without linking the binary, for example CRATE=weir-connectors-kafka.
.PHONY: test-crate
test-crate: setup
	$(if $(CRATE),,$(error name a crate, for example: make test-crate CRATE=weir-connectors-kafka))
	tools/test.sh crate $(CRATE) $(TEST)

# TEST=text runs only the Python tests whose name contains the text.
test-python: test-setup dashboard
	tools/test.sh python -m "not long" $(if $(TEST),-k "$(TEST)")

# TEST=text runs only the browser tests whose name contains the text.
test-dashboard: test-setup dashboard
	tools/test.sh browser --grep-invert @long $(if $(TEST),--grep "$(TEST)")

# Adds the slow variations and the next rotation of the long tests, or ROTATION=n. ALL=1 runs every test, and with SHARD=2/8 the
# second of eight parts. TEST=text runs only the Rust tests whose name contains the text.
test-full: test-setup dashboard
	$(if $(call given,CRATE),$(error CRATE belongs to make test-crate))
	tools/test.sh full $(TEST)

# Runs the chart's pods in the images, which needs root or sudo. WEIR=path uses that binary instead of a development build.
.PHONY: test-image
test-image: BINARY := $(or $(WEIR),$(CARGO_TARGET_DIR)/debug/weir)
test-image: $(if $(WEIR),,debug)
	tests/image/run.sh $(BINARY) $(if $(TEST),-k "$(TEST)")

# Compares random queries with DuckDB and Flink, or with those in ORACLES. SEED repeats a run; differences are written to differences/ as case files.
test-differential: QUERIES ?= 200
test-differential: debug
	tools/setup.sh bench
	$$(tests/bench/duckdb/setup.sh) tests/differential/run.py --weir $(CARGO_TARGET_DIR)/debug/weir --queries $(QUERIES) $(if $(SEED),--seed $(SEED)) \
		$(call option,oracles,$(ORACLES)) $(call option,families,$(FAMILIES))

# Simulates the control plane with RUNS fresh seeds, or prints the log of one SEED.
.PHONY: simulate
simulate: RUNS ?= 10000
simulate: setup
	$(CARGO) run --locked --profile simulation --package weir-simulation --example simulate -- $(if $(SEED),replay $(SEED),search $$(date +%s)00000 $(RUNS))

# Runs each fuzz target, or those in TARGETS, for DURATION seconds.
fuzz: DURATION ?= 300
fuzz: setup
	tools/fuzz.sh $(DURATION) $(TARGETS)

# FEATURES=kerberos adds SASL GSSAPI for Kafka.
build: setup
	$(CARGO_WEIR) --release
	mkdir -p bin
	cp --remove-destination $(CARGO_TARGET_DIR)/release/weir bin/weir

# An incremental build for profiling, in which the code that handles rows is optimized.
.PHONY: tune
tune: setup
	RUSTC_WORKSPACE_WRAPPER=$(abspath $(WEIR_CACHE))/source/tools/tune-rustc.sh $(CARGO) build --locked --workspace --bin weir --config tools/tune.toml
	mkdir -p bin
	cp --remove-destination $(CARGO_TARGET_DIR)/debug/weir bin/weir-tune
	@# The tests use this path. Cargo restores their binary without compiling.
	@rm $(CARGO_TARGET_DIR)/debug/weir

# The profile `dist` adds link-time optimization, and compiles all dependencies for it.
package: dashboard
	tools/setup.sh package
	tools/build-static.sh $(if $(FEATURES),--features $(FEATURES))
	mkdir -p bin
	cp --remove-destination $(CARGO_TARGET_DIR)/dist/weir bin/weir
	tools/package.sh bin/weir dist

lint: dashboard
	tools/lint.sh

# Separate from `lint` because it downloads the RustSec database and can fail without a code change.
audit:
	tools/setup.sh lint
	cargo deny check advisories

# tests/bench/README.md describes the benchmarks and their variables.
# $(call release_example,PACKAGE,NAME) builds an example and starts its command line. Selecting `weir` as well gives the
# dependencies the features of `make build`, so Cargo reuses that build.
release_example = $(CARGO_WEIR) --release --package $(1) --example $(2) && $(CARGO_TARGET_DIR)/release/examples/$(2)
ifdef WEIR
# WEIR=path measures that binary, and the drivers reuse the development build. Their own code is optimized, because
# bench-pipelines handles every record.
driver = $(CARGO) build --locked --workspace --example bench --config profile.dev.package.weir-bench.opt-level=2 \
	&& $(CARGO_TARGET_DIR)/debug/examples/bench $(1) --weir $(WEIR)
bench-weir: setup $(if $(filter $(abspath bin/weir-tune),$(abspath $(WEIR))),tune)
	@command -v $(WEIR) >/dev/null || { echo "WEIR is '$(WEIR)': no such program" >&2; exit 2; }
	@$(if $(is_development_build),echo "Not for publication: $(WEIR) is not a release build.")
else
WEIR := bin/weir
driver = $(call release_example,weir-bench,bench) $(1) --weir $(WEIR)
bench-weir: build
endif
# $(call option,FLAG,VALUE) passes a flag if its variable is set. The drivers have the defaults.
option = $(if $(2),--$(1) $(2))
# The figures of other builds go to a file of their own, whose name marks them.
is_development_build = $(findstring development build,$(shell $(WEIR) --version))
output = $(call option,output,$(if $(is_development_build),$(basename $(or $(OUTPUT),$@)).not-for-publication.json,$(OUTPUT)))

bench-nexmark: bench-weir
	tools/setup.sh bench
	$(call driver,nexmark) $(call option,queries,$(QUERIES)) $(call option,engines,$(ENGINES)) $(call option,events,$(EVENTS)) \
		$(call option,warm-up,$(WARM_UP)) $(call option,parallelism,$(PARALLELISM)) $(call option,mode,$(MODE)) \
		$(call option,timeout-seconds,$(TIMEOUT)) $(output) $(call option,check,$(CHECK))

bench-pipelines: bench-weir
	tools/setup.sh bench
	$(WEIR) flink install 2.3
	$(call driver,pipelines) $(call option,pipelines,$(PIPELINES)) $(call option,engines,$(ENGINES)) $(call option,rates,$(RATES)) \
		$(call option,events,$(EVENTS)) $(call option,warm-up,$(WARM_UP)) $(call option,seconds,$(DURATION)) $(if $(COUNTS),--allocations) $(output)

# Every function family, operator, format, connector and interface, at two sizes and in four shapes.
.PHONY: bench-features
bench-features: bench-weir
	tools/setup.sh bench
	PYTHONPATH=tests/bench/flink $$(tests/bench/duckdb/setup.sh) tests/bench/features/benchmark.py --weir $(WEIR) $(if $(FEATURE),--features '$(FEATURE)') \
		$(call option,shapes,$(SHAPES)) $(call option,engines,$(ENGINES)) $(call option,rows,$(ROWS)) $(if $(COUNTS),--counts) $(if $(CHECK),--check) $(output)

# STATE_MB is the state of each of three task managers. RESTORE=s3 restores it from S3 onto an empty disk.
bench-recovery: bench-weir
	tools/setup.sh bench
	$(call driver,recovery) $(call option,engines,$(ENGINES)) $(call option,state-mb,$(STATE_MB)) $(call option,kills,$(KILLS)) \
		$(call option,restore,$(RESTORE)) $(output)

# A running job from 2 to 4 subtasks and back. STATE_MB is a quarter of the state.
bench-rescale: ENGINES ?= weir,flink-tuned
bench-rescale: STATE_MB ?= 340
bench-rescale: RESCALE ?= 4,2
bench-rescale: OUTPUT ?= bench-rescale.json
bench-rescale: bench-weir
	tools/setup.sh bench
	$(call driver,recovery) --engines $(ENGINES) --state-mb $(STATE_MB) --rescale $(RESCALE) $(output)

# MEMORY_MB limits the task manager, page cache included.
bench-large-state: bench-weir
	tools/setup.sh bench
	$(call driver,large-state) $(call option,workloads,$(WORKLOADS)) $(call option,runs,$(RUNS)) $(call option,state-gb,$(STATE_GB)) \
		$(call option,memory-mb,$(MEMORY_MB)) $(call option,seconds,$(SECONDS)) $(call option,settle-seconds,$(SETTLE_SECONDS)) \
		$(output)

# How long a barrier holds an aggregation up, and what a checkpoint uploads when CHANGED of KEYS keys have changed.
bench-barrier: KEYS ?= 10000000
bench-barrier: CHANGED ?= 100000
bench-barrier: BARRIERS ?= 100
bench-barrier: setup
	$(call release_example,weir-taskmanager,barrier_pause) $(KEYS) $(CHANGED) $(BARRIERS)

# Three job managers and many task managers that run nothing, in one process.
bench-scaling: setup
	ulimit -n 20000 && $(call release_example,weir-bench,bench) scaling $(call option,task-managers,$(TASK_MANAGERS))

# Whether memory and state on disk of an updating join stay as they are when state lives for ten seconds. DURATION is in seconds.
bench-ttl: bench-weir
	$(call driver,ttl) $(call option,seconds,$(DURATION))

# What idle and busy applications cost, on three job managers with Kafka and S3.
.PHONY: bench-applications
bench-applications: bench-weir
	$(call driver,applications) $(call option,applications,$(APPLICATIONS)) $(call option,interval,$(INTERVAL)) \
		$(call option,seconds,$(DURATION))

# Flink programs on Weir and on Flink with RocksDB.
.PHONY: bench-hosted
bench-hosted: FLINK ?= 2.3
bench-hosted: OUTPUT ?= bench-hosted.json
bench-hosted: bench-weir
	tools/setup.sh bench
	python3 tests/bench/hosted/run.py --weir $(WEIR) --flink $(FLINK) $(output) $(call option,workloads,$(WORKLOADS)) \
		$(call option,scale,$(SCALE))

# The time from weir.connect() to the first row of a query.
.PHONY: bench-first-row
bench-first-row: bench-weir
	tools/setup.sh package
	WEIR_BIN=$(WEIR) PYTHONPATH=languages/python/src $$(tools/python-env.sh)/bin/python languages/python/bench/first_row.py

chart-install-test:
	tests/chart-install.sh

setup: dashboard
	@tools/setup.sh workspace

# First, so that one message names all missing packages.
.PHONY: test-setup
test-setup:
	@$(PHASE) "test: install tools" tools/setup.sh test

dashboard:
	@$(BUILD_DASHBOARD)
