# The entry point for building, testing and packaging Hookgate. `make help` lists the targets.

TARGET := $(or $(CARGO_TARGET_DIR),target)
HOOKGATE := $(TARGET)/debug/hookgate
CARGO_FLAGS := $(if $(CI),--locked)
# Runs a command with the compiled dependencies of the cache.
CACHED := $(if $(CI),scripts/build_cache.py)
# The plugins whose published signatures the demo sends.
DEMO := github hmac shopify slack standard-webhooks stripe
# The demo's programs. Selecting all three packages gives the dependencies the same features as in the tests.
PROGRAMS := -p hookgate -p hookgate-consumer -p hookgate-tests --bin hookgate --bin demo
# The benchmarks measure the build of `cargo install`. `dist` selects that of the packages.
export BENCH_PROFILE ?= release
OPTIMIZED := $(TARGET)/$(BENCH_PROFILE)
# The generator of the SDKs' bindings, which is a separate workspace.
BINDINGS := --locked --manifest-path scripts/bindings/Cargo.toml --target-dir $(TARGET)
# The benchmark of log libraries, which is a separate workspace.
LOGS := --locked --manifest-path tests/bench/logs/Cargo.toml --target-dir $(TARGET)/bench/logs
# The latest release, 0.4.0, from which upgrade-check upgrades. It is built unless RELEASED_HOOKGATE names its program.
RELEASED_COMMIT := 2cf7a972
RELEASED_SOURCE := $(TARGET)/released/$(RELEASED_COMMIT)
RELEASED_HOOKGATE ?= $(RELEASED_SOURCE)/target/debug/hookgate

.PHONY: help setup backends build plugins bindings languages demo demo-fleet console story shop docs test-programs test test-backends \
	test-console test-freshness test-scripts test-warehouses install-check upgrade-check chaos chaos-long chaos-gateway \
	chaos-parking chaos-worker chaos-simulation model fuzz bench bench-compare \
	bench-stages bench-logs lint lint-docs lint-bindings lint-workflows lint-logs deny \
	infra-check infra-plans infra-docs infra-image infra-helm infra-e2e package package-check package-machine clean clean-cache

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## Install what the build needs in addition to cargo (safe to repeat)
	@scripts/setup-build.sh

backends: ## Install the servers that tests use: Redis, PostgreSQL, PgBouncer, DuckDB, an AWS emulator, SeaweedFS and Chromium
	@scripts/setup-backends.sh

build: setup ## Build Hookgate with its providers, and the demo (development profile, shared with the tests)
	@$(CACHED) scripts/timed.sh "Hookgate" "up to 40 minutes" cargo build $(CARGO_FLAGS) $(PROGRAMS)

plugins: build ## Write the shipped plugins and presets as files into target/plugins
	@rm -f $(TARGET)/plugins/*.wasm $(TARGET)/plugins/*.json
	@$(HOOKGATE) plugin export --out $(TARGET)/plugins

bindings: setup ## Regenerate the Rust bindings of the plugin SDKs from wit/
	$(CACHED) cargo run $(BINDINGS)

languages: plugins ## Build, test and measure the plugins in JavaScript and Python
	@plugins/languages/build.sh

demo: build ## Send real webhooks through Hookgate to an application, with two crashes and a poison event
	$(TARGET)/debug/demo $(DEMO)

demo-fleet: build ## Run two gateways and two workers on PostgreSQL, kill one of each, and verify every event's delivery and order
	@. scripts/install.sh && postgres_install "which stores the fleet's claims and queue"
	@scripts/demo_fleet.py

console: build ## Serve the web console with sample tenants and live traffic, and print a sign-in link
	@. scripts/install.sh && { command -v node >/dev/null || apt_install "which sends the sample traffic" nodejs; }
	@node tests/console/run.mjs

story: backends build ## Compare naive and correct handling of six webhook problems; UPDATE=1 writes docs/guides/story.md
	@cargo build $(CARGO_FLAGS) $(PROGRAMS) --bin story
	@$(TARGET)/debug/story $(if $(UPDATE),>$(TARGET)/story.md && cp $(TARGET)/story.md docs/guides/story.md)

shop: setup backends ## Serve an example shop that shows your payment although its replica lags by 2 s: http://127.0.0.1:3000, or PORT
	@$(CACHED) scripts/timed.sh "the shop" "about 2 minutes" cargo build $(CARGO_FLAGS) -p hookgate-freshness --examples
	@$(TARGET)/debug/examples/with-servers $(TARGET)/debug/examples/shop

docs: ## Build the manual as a searchable site in target/manual/site
	@scripts/check_links.py
	@scripts/site.sh

# A fixed seed gives the same cases on every run. `make model` and `make chaos` try new ones.
test test-backends test-console test-freshness: export PROPTEST_RNG_SEED ?= 1

test-programs: plugins ## Build the tests of all levels
	@$(CACHED) scripts/timed.sh "the tests" "up to 15 minutes" cargo test $(CARGO_FLAGS) --workspace --no-run
	@cargo test $(CARGO_FLAGS) --manifest-path plugins/Cargo.toml --target-dir $(TARGET) --no-run --quiet

test: test-programs ## Run the tests that need no server or browser; FILTER=name runs those whose names contain it
	@scripts/test.sh test $(FILTER)

test-backends: backends test-programs $(if $(FILTER),,test-console test-freshness test-scripts) ## Run the tests that need Redis, PostgreSQL, AWS emulators or proxies, and without FILTER the next three targets
	@$(CACHED) scripts/test.sh test-backends $(FILTER)

test-console: backends test-programs ## Test the console in a browser; takes FILTER
	@scripts/test.sh test-console $(FILTER)

test-freshness: backends test-programs ## Test the freshness library with PostgreSQL replicas; takes FILTER
	@scripts/test.sh test-freshness $(FILTER)

test-scripts: backends ## Test the scripts of the build and of CI
	python3 -B -m unittest discover --start-directory scripts/tests

test-warehouses: build ## Run the printed Snowflake statements in an emulator, and parse those for BigQuery
	@. scripts/install.sh && pip_install tests/warehouses/requirements.txt $(TARGET)/warehouses "fakesnow and sqlglot" --no-compile
	$(TARGET)/warehouses/bin/python -B -m unittest discover --start-directory tests/warehouses

install-check: setup ## Install Hookgate with `cargo install --git`, and send an event through one process and through two
	@$(CACHED) scripts/check-install.sh

upgrade-check: backends build $(RELEASED_HOOKGATE) ## Upgrade fleets of the latest release under load, and restore PostgreSQL dumps: RELEASED_HOOKGATE=program skips that release's build
	@scripts/upgrade_fleet.py $(RELEASED_HOOKGATE)

# The release has its own target directory, because cargo would mistake one tree's crates for the other's.
$(RELEASED_SOURCE)/target/debug/hookgate: | setup
	@mkdir -p $(RELEASED_SOURCE)
	git archive --output $(RELEASED_SOURCE).tar $(RELEASED_COMMIT)
	tar --extract --file $(RELEASED_SOURCE).tar --directory $(RELEASED_SOURCE)
	cd $(RELEASED_SOURCE) && env -u CARGO_TARGET_DIR cargo build --locked -p hookgate --bin hookgate

package: setup ## Build a .tar.gz and a .deb for this machine, with their checksums, into target/package (fully optimized)
	@infra/package/version.sh
	@scripts/optimize.sh
	@rm -rf $(TARGET)/package
	@infra/package/build.sh $(TARGET)/dist $(TARGET)/package

package-check: build ## Try the training of the optimized build; package the development build, check its contents and upgrades, and send a delivery to the unpacked gateway
	@scripts/training.py $(TARGET)/debug --events 320
	@infra/package/test.sh

package-machine: package ## Install, upgrade and purge the packages in an empty Debian with systemd (needs root)
	@infra/package/machine.sh $(TARGET)/package/*.deb $(TARGET)/package/*.tar.gz

chaos: backends test-programs ## Run the long tests, then repeat the crash and fault tests: FILTER=name CHAOS_SEEDS=1000 CHAOS_REMOTE_SEEDS=60 CHAOS_ALIKE_SEEDS=2000 CHAOS_WORKER_SEEDS=10 CHAOS_SINGLE_SEEDS=30 CHAOS_PAYMENTS=10000 HERD_SECONDS=60 STOPPED_SECONDS=180 OUTAGE_SECONDS=60
	@$(CACHED) scripts/test.sh chaos $(FILTER)
ifndef FILTER
	@CARGO_FLAGS="$(CARGO_FLAGS)" scripts/chaos.sh
endif

chaos-long: backends test-programs ## Run only the long tests of `make chaos`
	@$(CACHED) scripts/test.sh chaos

chaos-gateway chaos-parking chaos-worker chaos-simulation: backends test-programs
	@CARGO_FLAGS="$(CARGO_FLAGS)" scripts/chaos.sh $(@:chaos-%=%)

# Hookgate is built alone, because the dependencies of `ladder` would change its features.
bench: backends plugins ## Measure throughput, latency and tenant isolation (prints Markdown, writes JSON to target/bench): BENCH_PROFILE=release
ifeq ($(BENCH_PROFILE),dist)
	@scripts/optimize.sh
else
	cargo build $(CARGO_FLAGS) --profile $(BENCH_PROFILE) -p hookgate
endif
	cargo build $(CARGO_FLAGS) --profile $(BENCH_PROFILE) -p hookgate-bench --bins
	@tests/bench/end-to-end.sh
	@tests/bench/end-to-end.sh postgres
	@$(OPTIMIZED)/ladder postgres-depth 1000000
	@$(OPTIMIZED)/ladder sustained $(OPTIMIZED)/hookgate 600 postgres
	@$(OPTIMIZED)/ladder sandbox
	@tests/bench/ladder.sh
	@tests/bench/plugins.sh
	@tests/bench/start.sh $(OPTIMIZED)/hookgate
	@$(OPTIMIZED)/ladder idle $(OPTIMIZED)/hookgate
	@$(OPTIMIZED)/ladder connections $(OPTIMIZED)/hookgate 10000
	@$(OPTIMIZED)/ladder tenants $(OPTIMIZED)/hookgate 10000
	@$(OPTIMIZED)/ladder fill $(OPTIMIZED)/hookgate 1000000
	@$(OPTIMIZED)/ladder fill $(OPTIMIZED)/hookgate 1000000 with-claims
	@$(OPTIMIZED)/ladder sustained $(OPTIMIZED)/hookgate 600
	@$(OPTIMIZED)/ladder endless-template $(OPTIMIZED)/hookgate
	@tests/bench/neighbour.sh
	@tests/bench/refusals.sh
	@$(OPTIMIZED)/ladder queue $(OPTIMIZED)/hookgate 1000000
	@$(OPTIMIZED)/ladder worker $(OPTIMIZED)/hookgate
	@$(OPTIMIZED)/ladder single $(OPTIMIZED)/hookgate
	@$(OPTIMIZED)/ladder isolation $(OPTIMIZED)/hookgate
	@$(OPTIMIZED)/ladder accounts $(OPTIMIZED)/hookgate 3
	@$(OPTIMIZED)/ladder drain $(OPTIMIZED)/hookgate 1000000
	@$(OPTIMIZED)/ladder large $(OPTIMIZED)/hookgate
	@$(HOOKGATE) plugin build plugins/transforms/redact --out $(TARGET)/bench >/dev/null
	@$(OPTIMIZED)/ladder reshape $(OPTIMIZED)/hookgate $(TARGET)/bench/redact.wasm 24
	@$(OPTIMIZED)/ladder tracing $(OPTIMIZED)/hookgate
	@$(OPTIMIZED)/ladder history-ingest $(OPTIMIZED)/hookgate
	@$(OPTIMIZED)/ladder history-search $(OPTIMIZED)/hookgate 1000000
	@$(OPTIMIZED)/ladder control $(OPTIMIZED)/hookgate 10000
	@$(OPTIMIZED)/ladder console $(OPTIMIZED)/hookgate sqlite 1000000 10000
	@$(OPTIMIZED)/ladder console $(OPTIMIZED)/hookgate postgres 1000000 10000
	@$(OPTIMIZED)/ladder backlog $(OPTIMIZED)/hookgate 100000
	@$(OPTIMIZED)/ladder poison $(OPTIMIZED)/hookgate $(TARGET)/bench/poison.svg
	@$(OPTIMIZED)/ladder parked $(OPTIMIZED)/hookgate
	@$(OPTIMIZED)/ladder postgres $(OPTIMIZED)/hookgate
	@$(OPTIMIZED)/ladder hot-row $(OPTIMIZED)/hookgate
	cargo bench $(CARGO_FLAGS) --profile $(BENCH_PROFILE) -p hookgate-freshness --bench cost
	@unshare --map-root-user --mount $(OPTIMIZED)/ladder noisy-tenant $(OPTIMIZED)/hookgate 120

# perf needs frame pointers. Both targets set them, so that they share one build.
bench-compare bench-stages: export CARGO_BUILD_RUSTFLAGS = -C force-frame-pointers=yes

bench-compare: setup backends ## Compare the speed of the working tree with a commit: REV=main ROUNDS=5 (two optimized builds)
	@tests/bench/compare.sh "$(REV)" $(ROUNDS)

bench-stages: setup ## Divide the CPU time per event into stages, and leave perf's samples in target/bench
	@. scripts/install.sh && { command -v perf >/dev/null || apt_install "which samples the call stacks" linux-perf; }
	cargo build $(CARGO_FLAGS) --profile profiling -p hookgate -p hookgate-bench --bin hookgate --bin ladder
	@mkdir -p $(TARGET)/bench
	$(TARGET)/profiling/ladder stages $(TARGET)/profiling/hookgate $(TARGET)/bench/saturated.data
	$(TARGET)/profiling/ladder stages $(TARGET)/profiling/hookgate $(TARGET)/bench/paced.data paced

bench-logs: setup ## Compare the embedded database's log with fjall, raft-engine and okaywal (release build)
	cargo run --release $(LOGS)

model: setup backends ## Test the delivery protocol with many more random schedules: CHAOS_SEEDS=20000 MODEL_CASES=5000
	CHAOS_SEEDS=$(or $(CHAOS_SEEDS),20000) CHAOS_FROM=$(or $(CHAOS_FROM),400) MODEL_CASES=$(or $(MODEL_CASES),5000) \
		cargo test $(CARGO_FLAGS) -p hookgate --test it -- chaos:: model:: --nocapture

fuzz: ## Fuzz every parser of untrusted input: FUZZ_SECONDS=60 for each target
	@FUZZ_SECONDS=$(or $(FUZZ_SECONDS),60) tests/fuzz/run.sh

lint: setup lint-docs lint-bindings ## Check the format and lints of Rust and Python, the API documentation, links, and the number of dependencies
	cargo fmt --all --check
	cargo fmt --all --check --manifest-path plugins/Cargo.toml
	cargo fmt --all --check --manifest-path plugins/transforms/Cargo.toml
	cargo fmt --all --check --manifest-path tests/fuzz/targets/Cargo.toml
	@scripts/lint-python.sh
	@scripts/check_links.py
	$(CACHED) cargo clippy $(CARGO_FLAGS) --workspace --all-targets $(if $(CI),-- -D warnings)
	cargo clippy $(CARGO_FLAGS) -p hookgate-freshness --no-default-features $(if $(CI),-- -D warnings)
	cargo clippy $(CARGO_FLAGS) --manifest-path plugins/Cargo.toml --target-dir $(TARGET) --all-targets $(if $(CI),-- -D warnings)
	cargo clippy $(CARGO_FLAGS) --manifest-path plugins/transforms/Cargo.toml --target-dir $(TARGET) --all-targets $(if $(CI),-- -D warnings)
	@scripts/check-shared-build.sh $(PROGRAMS)
	@scripts/check-dependency-count.sh
	@scripts/check-setup-errors.sh
	@for manifest in $$(grep -l '^test = false' plugins/*/Cargo.toml); do \
		! grep -rF '#[test]' "$${manifest%/*}/src" || { echo "$$manifest: remove 'test = false', or its tests never run"; exit 1; }; \
	done
	@infra/package/version.sh
	@python3 infra/tests/names.py

lint-docs: setup ## Check the API documentation
	RUSTDOCFLAGS="-D warnings" $(CACHED) cargo doc $(CARGO_FLAGS) --workspace --no-deps --document-private-items --quiet

lint-bindings: setup ## Check that the bindings of the plugin SDKs are up to date, and lint their generator
	cargo fmt --check --manifest-path scripts/bindings/Cargo.toml
	cargo clippy $(BINDINGS) $(if $(CI),-- -D warnings)
	$(CACHED) cargo run $(BINDINGS) -- --check

lint-workflows: ## Check the GitHub Actions workflows with actionlint
	@scripts/lint-workflows.sh

lint-logs: setup ## Check the format and lints of the code of bench-logs
	cargo fmt --check --manifest-path tests/bench/logs/Cargo.toml
	cargo clippy $(LOGS) $(if $(CI),-- -D warnings)

deny: setup ## Check the licences, bans and sources of all dependencies
	@. scripts/install.sh && cargo_install cargo-deny 0.22.3 "which checks licences, bans and sources"
	cargo deny --workspace check licenses bans sources
	cargo deny --manifest-path plugins/Cargo.toml --config deny.toml --workspace check licenses bans sources
	cargo deny --manifest-path plugins/transforms/Cargo.toml --config deny.toml --workspace check licenses bans sources

infra-check: ## Check infra/: format, validate, terraform test, policies, tables, names, alerts, manifests (needs terraform)
	@infra/tests/setup.sh
	@infra/tests/check.sh

infra-plans: backends ## Plan the examples and variations of them against an AWS emulator, also from the states of earlier releases
	@infra/tests/plans.sh

infra-docs: ## Regenerate the tables of variables and outputs in infra/
	@infra/tests/setup.sh
	@$(TARGET)/infra/bin/python infra/tests/docs.py --write

infra-image: build ## Assemble the image's root filesystem and run it unprivileged and read-only (needs no Docker)
	@infra/tests/setup.sh
	@infra/image/test.sh

infra-helm: build ## Install the Helm chart in a Kubernetes API server, and run its commands and the Compose fleet's as processes
	@infra/helm/test.sh

infra-e2e: backends plugins ## Apply the Terraform modules to an AWS emulator, run gateway and workers on them, and follow the runbook
	@infra/tests/end-to-end.sh

clean: ## Remove everything that was built in this checkout
	cargo clean
	cargo clean --manifest-path plugins/Cargo.toml

clean-cache: ## Remove the cache that all checkouts share: compiled dependencies, and the records of passed CI steps
	scripts/build_cache.py --clear
