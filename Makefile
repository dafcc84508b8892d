# Entry points for developers and CI. Run `make` to list them, and see docs/development/contributing.md.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-builtin-rules --no-print-directory
.DELETE_ON_ERROR:
# Prerequisites run in the order listed, so that a missing tool is reported before a build starts.
.NOTPARALLEL:

HAPTIC_CACHE ?= $(HOME)/.cache/haptic
# Make links `target` to the cache, unless Cargo has created that directory. Either way, both use one build.
CARGO_TARGET_DIR ?= $(or $(realpath target),$(HAPTIC_CACHE)/target)
CARGO ?= cargo

# The plugins that the binary embeds, and the modules and tools that the tests use.
PLUGINS := $(CARGO_TARGET_DIR)/builtin
GUESTS := $(CARGO_TARGET_DIR)/guests
HAPTIC_HAPROXY_DIR ?= $(HAPTIC_CACHE)/haproxy/bin
HAPTIC_REGISTRY_TOOLS_DIR ?= $(HAPTIC_CACHE)/go/bin
export HAPTIC_CACHE CARGO_TARGET_DIR HAPTIC_HAPROXY_DIR HAPTIC_REGISTRY_TOOLS_DIR
# The tests get an empty XDG_CACHE_HOME, but need not compile Go's standard library again.
export GOCACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/go-build
ifndef HAPTIC_SEED
HAPTIC_SEED := $(if $(filter test-long,$(MAKECMDGOALS)),$(shell echo $$((RANDOM * 32768 + RANDOM + 1))),1)
endif
export HAPTIC_SEED
export PROPTEST_RNG_SEED := $(HAPTIC_SEED)

# Settings of the release targets.
OUT := $(HAPTIC_CACHE)/release
TEST_RELEASE := $(HAPTIC_CACHE)/test-release
PREFIX ?= /usr/local
HELM ?= $(firstword $(shell command -v helm) $(wildcard $(HAPTIC_REGISTRY_TOOLS_DIR)/helm4) helm)
COSIGN ?= $(HAPTIC_REGISTRY_TOOLS_DIR)/cosign
ORAS ?= $(HAPTIC_REGISTRY_TOOLS_DIR)/oras
RELEASE_TOOLS = HELM=$(HELM) COSIGN=$(COSIGN) ORAS=$(ORAS)
ARCHITECTURES ?= x86_64 aarch64

HOST_ARCH := $(shell uname -m)
OTHER_ARCH = $(filter-out $(HOST_ARCH),$(ARCHITECTURES))
# The architecture of `make dist`, `make package` and `make images`.
ARCH := $(HOST_ARCH)
ifneq ($(ARCH),$(HOST_ARCH))
$(if $(filter x86_64 aarch64,$(ARCH)),,$(error ARCH must be x86_64 or aarch64, not $(ARCH)))
$(if $(filter-out dist package images image-haproxies push,$(MAKECMDGOALS)),\
  $(error ARCH applies only to dist, package and images; `make release` takes ARCHITECTURES))
CROSS_TARGET := $(ARCH)-unknown-linux-gnu
PLUGINS := $(PLUGINS)-$(ARCH)
export CARGO_TARGET_$(shell tr a-z- A-Z_ <<<$(CROSS_TARGET))_LINKER ?= $(ARCH)-linux-gnu-gcc
endif

RELEASE := $(CARGO_TARGET_DIR)/release/haptic
# The binary for images and benchmarks. It uses link-time optimisation, which makes the build slower.
dist_of = $(CARGO_TARGET_DIR)/$(patsubst %,%-unknown-linux-gnu/,$(filter-out $(HOST_ARCH),$(1)))dist/haptic
DIST := $(call dist_of,$(ARCH))
IMAGE_HAPROXIES := $(HAPTIC_CACHE)/image-haproxy
# The binary that is packaged. If BINARY is set, nothing is built.
PACKAGED := $(or $(BINARY),$(DIST))
PACKAGED_BUILD := $(if $(BINARY),,dist)
# Keeps the builder's paths out of the binary.
REMAPS = $(or $(CARGO_HOME),$(HOME)/.cargo)=/cargo $(CURDIR)=/haptic $(CARGO_TARGET_DIR)=/target $(shell rustc --print sysroot)=/rust
DIST_VARIABLES = RUSTFLAGS="$(RUSTFLAGS) $(REMAPS:%=--remap-path-prefix=%)" CFLAGS="$(CFLAGS) $(REMAPS:%=-ffile-prefix-map=%)" \
  HAPTIC_PLUGINS_DIR=$(PLUGINS)
DIST_BUILD = $(DIST_VARIABLES) $(CARGO) build --locked --profile dist $(CROSS_TARGET:%=--target %)
BENCH := HAPTIC_BIN=$(DIST) HAPTIC_PLUGINS_DIR=$(PLUGINS) HAPTIC_GUESTS_DIR=$(GUESTS) \
  TRAEFIK=$(or $(TRAEFIK),$(HAPTIC_REGISTRY_TOOLS_DIR)/traefik) $(CARGO_TARGET_DIR)/dist/haptic-bench
BASELINE := $(HAPTIC_CACHE)/previous-release-optimised
NEEDS_BASELINE = $(filter targets %-baseline,$(or $(filter-out --%,$(ARGS)),targets))
# The proxies that ARGS selects for bench-requests. If it names none, all run, including the baseline.
BENCH_PROXIES = $(or $(filter baseline haptic% haproxy% nginx traefik --help,$(ARGS)),baseline)
DEBUG := $(CARGO_TARGET_DIR)/debug/haptic
RECORD_SOURCES := tests/tools/share-target.sh record $(CARGO_TARGET_DIR)
TOOLS_ROOT := $(patsubst %/bin,%,$(HAPTIC_REGISTRY_TOOLS_DIR))
HAPTIC_CLUSTER := $(HAPTIC_REGISTRY_TOOLS_DIR)/haptic-cluster
CARGO_DENY_ROOT := $(HAPTIC_CACHE)/cargo-deny
SHELL_SCRIPTS = .ci/run $(shell find charts host plugins sdk tests \( -name target -o -name node_modules \) -prune -o -name '*.sh' -print)
# Additional Cargo workspaces, each with its own lock file and lints.
SIDE_WORKSPACES := plugins sdk tests/fuzz
GUEST_PACKAGES = $(patsubst tests/guests/%/Cargo.toml,--package %,$(wildcard tests/guests/*/Cargo.toml))

# Runs quoted commands at the same time, and fails if one does.
CONCURRENTLY := bash -c 'printf "%s\0" "$$@" | xargs -0 -n 1 -P 0 bash -c' --

EVERYDAY := run build test test-libraries test-proxy test-cluster test-tools lint fmt generate cluster cluster-down site clean

include tests/tools/install/tools.mk tests/tools/tests.mk

.PHONY: help
help: ## List the targets
	@list() { grep -hE "^($$1):.*## " $(MAKEFILE_LIST) | awk -F ':.*## ' '{printf "  make %-17s %s\n", $$1, $$2}'; }; \
	  echo "Everyday targets:"; for target in $(EVERYDAY); do list $$target; done; \
	  printf '\nOther targets:\n'; list '[a-z0-9-]+' | grep -vE "^  make ($$(tr ' ' '|' <<<'$(EVERYDAY)')) "

%-prerequisites:
	@tests/tools/prerequisites.sh $*

.PHONY: toolchain
toolchain:
	@tests/tools/prerequisites.sh build
	@# Installs the version and the Wasm targets of rust-toolchain.toml. Needs no network if they are present.
	@if command -v rustup >/dev/null; then rustup toolchain install >/dev/null 2>&1 || rustup toolchain install; fi
	$(if $(CROSS_TARGET),@tests/tools/prerequisites.sh cross && rustup --quiet target add $(CROSS_TARGET))
	@tests/tools/share-target.sh claim $(CARGO_TARGET_DIR)

.PHONY: announce-release announce-dist announce-debug announce-test
announce-release announce-dist announce-debug announce-test:
	@tests/tools/announce-build.sh $(@:announce-%=%)

.PHONY: run
run: toolchain announce-debug ## Serve the example shop through a real HAProxy on http://shop.localhost:8080
	@$(CONCURRENTLY) 'tests/tools/find-haproxy.sh >/dev/null' '$(MAKE) build-debug'
	@tests/tools/run-shop.sh $(DEBUG)

.PHONY: build
build: toolchain announce-release ## Build the release binary with the built-in plugins
	plugins/build-all.sh $(PLUGINS) --profile release
	$(CARGO) build --release -p haptic
	@$(RECORD_SOURCES)
	@echo "built $(RELEASE)"

.PHONY: dist
dist: dist-plugins ## Build the binary for the archive and the images
	$(DIST_BUILD) -p haptic
	@echo "built $(DIST)"

.PHONY: package
package: $(PACKAGED_BUILD) ## Build the release archive and its checksum in OUT
	host/haptic/packaging/archive.sh $(PACKAGED) $(OUT)

.PHONY: install
install: $(PACKAGED_BUILD) ## Install the binary, man pages, completions, systemd unit and charts under DESTDIR and PREFIX
	host/haptic/packaging/install.sh $(PACKAGED) "$(PREFIX)" "$(DESTDIR)"

.PHONY: image-haproxies
image-haproxies: images-prerequisites
	$(if $(CROSS_TARGET),@tests/tools/prerequisites.sh cross)
	HAPROXY_ARCH=$(ARCH) HAPROXY_VERSIONS="$$(grep -v '^#' charts/images/haproxy-versions)" \
	  tests/tools/install/haproxies.sh $(IMAGE_HAPROXIES)/$(ARCH)

.PHONY: images
images: image-haproxies $(PACKAGED_BUILD) ## Build the OCI images in OUT, without a daemon or a base image
	host/haptic/packaging/images.sh $(PACKAGED) $(IMAGE_HAPROXIES)/$(ARCH) $(OUT)

# Everything that can fail quickly comes before the builds.
.PHONY: release
release: ## Build the archives, images, charts and SBOMs of all ARCHITECTURES in OUT, and sign them with COSIGN_KEY
	@. host/haptic/packaging/common.sh && check_signing_key
	$(MAKE) release-tools
	for arch in $(ARCHITECTURES); do $(MAKE) image-haproxies ARCH=$$arch; done
	for arch in $(ARCHITECTURES); do $(MAKE) dist ARCH=$$arch; done
	@$(MAKE) assemble-release

# A target of its own, because HELM depends on what release-tools has installed.
.PHONY: assemble-release
assemble-release:
	$(RELEASE_TOOLS) host/haptic/packaging/release.sh $(OUT) \
	  $(foreach arch,$(ARCHITECTURES),$(call dist_of,$(arch)) $(IMAGE_HAPROXIES)/$(arch))

.PHONY: push
push: ## Push what `make release` or `make images` has built, and the charts, to REGISTRY
	$(RELEASE_TOOLS) host/haptic/packaging/push.sh $(OUT) "$(REGISTRY)"

.PHONY: version
version: ## Set VERSION in the crates, lock files and charts, and regenerate the expected manifests
	host/haptic/packaging/set-version.sh "$(VERSION)"
	$(MAKE) generate-charts

.PHONY: build-bench
build-bench: dist-plugins
	$(DIST_BUILD) -p haptic -p haptic-bench

.PHONY: plugins
plugins: toolchain ## Build the built-in plugins and the request engine's module
	@plugins/build-all.sh $(PLUGINS)

.PHONY: dist-plugins
dist-plugins: toolchain announce-dist
	@$(DIST_VARIABLES) plugins/build-all.sh $(PLUGINS) --profile dist $(CROSS_TARGET:%=--target %)

.PHONY: guests
guests: toolchain ## Build the misbehaving plugins that the tests load
	@tests/guests/build.sh $(GUESTS)

.PHONY: cluster
cluster: announce-debug haproxies cluster-tools build-debug ## Start a local Kubernetes cluster
	@tests/tools/cluster.sh up $(HAPTIC_CLUSTER) $(DEBUG)

.PHONY: cluster-shop
cluster-shop: ## Deploy the example shop to the local cluster
	@tests/tools/cluster-shop.sh $(HAPTIC_CLUSTER) $(DEBUG)

.PHONY: cluster-down
cluster-down: ## Stop the local cluster
	@tests/tools/cluster.sh down $(HAPTIC_CLUSTER) $(DEBUG)

.PHONY: authors-tools
authors-tools: build-debug ## Install the toolchains for Python and JavaScript plugins
	$(DEBUG) plugin toolchain

.PHONY: build-debug
build-debug: plugins ## Build the debug binary with the built-in plugins
	$(CARGO) build --bin haptic
	@$(RECORD_SOURCES)

.PHONY: lint
lint: lint-prerequisites deny ## Run rustfmt, clippy, shellcheck, actionlint, luacheck, ruff, mypy, ESLint and cargo-deny; warnings are errors
	@echo "== shellcheck"; shellcheck --external-sources $(SHELL_SCRIPTS)
	@echo "== actionlint"; tests/tools/install/actionlint.sh $(TOOLS_ROOT); $(HAPTIC_REGISTRY_TOOLS_DIR)/actionlint
	@echo "== luacheck"; luacheck --quiet --std lua54 --max-line-length 130 --read-globals act core filter Map Regex -- charts/library-sources host/shared/haproxy tests/tools
	@luacheck --quiet --std lua51 --max-line-length 130 --read-globals redis KEYS ARGV -- host/pod/request-checks tests/cases/compatibility/*.lua
	@echo "== ruff and mypy"; tests/tools/lint-python.sh $(HAPTIC_CACHE)/python-lint
	@echo "== eslint"; tests/tools/install/npm-tool.sh eslint $(HAPTIC_CACHE); \
	  $(HAPTIC_CACHE)/eslint/node_modules/.bin/eslint --max-warnings 0 --config $(HAPTIC_CACHE)/eslint/eslint.config.mjs host sdk tests
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets -- -D warnings
	$(CARGO) clippy --package request-module --features module -- -D warnings
	@for side in $(SIDE_WORKSPACES); do \
	  echo "== formatting of $$side"; (cd $$side && $(CARGO) fmt --all --check); done
	@for side in $(SIDE_WORKSPACES); do (cd $$side && $(CARGO) clippy --all-targets -- -D warnings); done
	cd plugins && $(CARGO) clippy --package native-validators -- -D warnings
	cd plugins && $(CARGO) clippy $(GUEST_PACKAGES) --target wasm32-wasip2 -- -D warnings
	@$(RECORD_SOURCES)

.PHONY: vet
vet: ## Run go vet on the test cluster
	tests/tools/install/cluster.sh $(TOOLS_ROOT) vet

.PHONY: deny
deny: toolchain ## Check the licences, bans and sources of all Rust dependencies
	@tests/tools/install/cargo-deny.sh $(CARGO_DENY_ROOT)
	@for workspace in . $(SIDE_WORKSPACES); do \
	  printf '== dependencies of %s: ' $$workspace; \
	  $(CARGO_DENY_ROOT)/bin/cargo-deny --manifest-path $$workspace/Cargo.toml --locked --log-level error \
	    check --config .deny.toml licenses bans sources; done

# With --examples, Cargo resolves the features of the dev-dependencies, and reuses the dependencies that clippy has checked.
.PHONY: docs
docs: toolchain ## Build the API documentation; warnings are errors
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --lib --bins --examples --no-deps --document-private-items
	@$(RECORD_SOURCES)

SITE ?= $(HAPTIC_CACHE)/manual
.PHONY: site
site: site-tools ## Build the manual as a searchable site in SITE, and check every link and anchor
	@tests/tools/build_site.py $(HAPTIC_CACHE)/site "$(SITE)"

.PHONY: test-site
test-site: site-tools ## Test the checks of `make site`
	SITE_TOOLS=$(HAPTIC_CACHE)/site python3 -B tests/tools/test_site.py

# The binary embeds the packed libraries, so this target uses an existing one.
.PHONY: libraries
libraries: ## Pack charts/library-sources into charts/libraries
	@$(DEBUG) version &>/dev/null || $(MAKE) build-debug
	@tests/tools/pack-libraries.sh $(DEBUG) charts/libraries

.PHONY: generate
generate: haproxies build-tests ## Regenerate the table of native annotations, crds/, charts/libraries and the generated pages in docs/reference
	HAPTIC_BLESS=1 $(RUN_TESTS) --filter reference::native_table e2e/standalone
	$(MAKE) libraries
	@# The CRD of RoutePolicy quotes the libraries that the binary embeds.
	$(MAKE) build-debug
	$(DEBUG) crds --out crds
	HAPTIC_BLESS=1 $(RUN_TESTS) --filter reference:: e2e/standalone

.PHONY: generate-charts
generate-charts: helm-tools promtool haproxies build-tests ## Regenerate the chart schemas, values reference and expected manifests
	HAPTIC_BLESS=1 $(RUN_TESTS) --filter reference:: --filter cases:: --filter queries:: e2e/charts

.PHONY: check-generated
check-generated: build-debug ## Fail if crds/ or charts/libraries is out of date
	@fresh=$$(mktemp -d) && trap 'rm -rf "$$fresh"' EXIT && \
	  $(DEBUG) crds --out "$$fresh" && \
	  diff -ru crds "$$fresh" || { echo "error: crds/ is out of date: run make generate and commit the result" >&2; exit 1; }
	@fresh=$$(mktemp -d) && trap 'rm -rf "$$fresh"' EXIT && \
	  tests/tools/pack-libraries.sh $(DEBUG) "$$fresh" && \
	  diff -ru charts/libraries "$$fresh" || { echo "error: charts/libraries is out of date: run make libraries" >&2; exit 1; }

.PHONY: bench
bench: haproxies build-bench guests ## Benchmark the load, calls and memory of plugins
	cd plugins && $(CARGO) build --profile native --package native-validators
	HAPTIC_NATIVE_VALIDATORS=$(CARGO_TARGET_DIR)/native/native-validators $(BENCH) plugins

.PHONY: bench-requests
bench-requests: bench-tools haproxies build-bench guests ## Benchmark requests against the previous release, HAProxy, nginx and Traefik; see ARGS=--help
	$(if $(HAPTIC_BASELINE),,$(if $(filter baseline,$(BENCH_PROXIES)),tests/tools/install/previous-release.sh $(BASELINE) release))
	PATH=$$PATH:/usr/sbin HAPTIC_BASELINE=$(or $(HAPTIC_BASELINE),$(BASELINE)) $(BENCH) requests $(ROUNDS:%=--rounds=%) $(ARGS)

.PHONY: bench-kubernetes
bench-kubernetes: bench-tools haproxies cluster-tools helm-tools conformance-tools build-bench ## Benchmark the chart in a cluster (needs root); see ARGS=--help
	$(if $(NEEDS_BASELINE),tests/tools/install/previous-release.sh $(BASELINE) release)
	HAPTIC_BASELINE=$(BASELINE) $(BENCH) kubernetes $(ARGS)

.PHONY: bench-start
bench-start: haproxies build ## Compare a cold render, its memory and a start without a cache with the previous release
	tests/tools/install/previous-release.sh $(BASELINE) release
	tests/tools/bench-start.py $(RELEASE) $(BASELINE)/haptic $(ARGS)

.PHONY: bench-gateway
bench-gateway: ## Run the scenarios of bench-kubernetes that compare HTTPRoutes with Ingresses
	$(MAKE) bench-kubernetes ARGS="httproute plain"

.PHONY: bench-admission
bench-admission: ## Run the scenarios of bench-kubernetes that measure the admission webhook
	$(MAKE) bench-kubernetes ARGS="create-no-webhook create tls"

.PHONY: fmt
fmt: toolchain ## Format all code
	$(CARGO) fmt --all
	@for side in $(SIDE_WORKSPACES); do (cd $$side && $(CARGO) fmt --all); done

.PHONY: clean
clean: ## Remove build output, but keep the installed tools
	rm -rf $(CARGO_TARGET_DIR) target tests/examples/shop/common/generated
