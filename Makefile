# Entry points for developers and CI. Run `make` to list them, and see CONTRIBUTING.md.
include xtask/settings.mk
include xtask/install/tools.mk tests/tools/tests.mk host/haptic/packaging/release.mk tests/bench/bench.mk

EVERYDAY := run build test test-libraries test-proxy test-cluster test-tools lint fmt generate cluster cluster-down site clean

.PHONY: run
run: toolchain announce-debug ## Serve the example shop through a real HAProxy on http://shop.localhost:8080
	@$(CONCURRENTLY) 'xtask/scripts/find-haproxy.sh >/dev/null' '$(MAKE) build-run'
	@xtask/scripts/run-shop.sh $(DEBUG)

.PHONY: build
build: toolchain announce-release ## Build the release binary with the built-in plugins
	plugins/build-all.sh $(RELEASE_PLUGINS) --profile release
	$(CARGO) build --release -p haptic
	@$(RECORD_SOURCES)
	@echo "built $(RELEASE)"

.PHONY: test
test: $(call programs,test) build-tests $(if $(SELECTION),,test-side) ## Run `cargo test`, the plugins' tests and the main job on HAProxy; SUITES and FILTER select
	$(RUN_TESTS) --layer unit --layer test $(SELECTION)

.PHONY: lint
lint: lint-prerequisites deny ## Run rustfmt, clippy, shellcheck, actionlint, luacheck, ruff, mypy, ESLint and cargo-deny; warnings are errors
	@echo "== shellcheck"; shellcheck --external-sources $(SHELL_SCRIPTS)
	@echo "== actionlint"; xtask/install/actionlint.sh $(TOOLS_ROOT); $(HAPTIC_REGISTRY_TOOLS_DIR)/actionlint
	@echo "== luacheck"; luacheck --quiet --std lua54 --max-line-length 130 --read-globals act core filter Map Regex -- charts/library-sources host/pod/request-module host/shared/haproxy tests/tools
	@luacheck --quiet --std lua51 --max-line-length 130 --read-globals redis KEYS ARGV -- host/pod/request-checks tests/cases/compatibility/*.lua
	@echo "== ruff and mypy"; xtask/scripts/lint-python.sh $(HAPTIC_CACHE)/python-lint
	@echo "== eslint"; xtask/install/npm-tool.sh xtask/scripts/eslint $(HAPTIC_CACHE); \
	  $(HAPTIC_CACHE)/eslint/node_modules/.bin/eslint --max-warnings 0 --config $(HAPTIC_CACHE)/eslint/eslint.config.mjs host sdk tests xtask
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets -- -D warnings
	$(CARGO) clippy --package request-module --features module -- -D warnings
	@for side in $(SIDE_WORKSPACES); do \
	  echo "== formatting of $$side"; (cd $$side && $(CARGO) fmt --all --check); done
	@for side in $(SIDE_WORKSPACES); do (cd $$side && $(CARGO) clippy --all-targets -- -D warnings); done
	cd plugins && $(CARGO) clippy --package native-validators -- -D warnings
	cd plugins && $(CARGO) clippy $(GUEST_PACKAGES) --target wasm32-wasip2 -- -D warnings
	@$(RECORD_SOURCES)

.PHONY: fmt
fmt: toolchain ## Format all code
	$(CARGO) fmt --all
	@for side in $(SIDE_WORKSPACES); do (cd $$side && $(CARGO) fmt --all); done

.PHONY: generate
generate: toolchain ## Regenerate the table of native annotations, the CRDs, the packed libraries, the generated pages and the values schema
	$(GENERATE) -- charts/library-sources
	$(MAKE) libraries
	@# The CRD of RoutePolicy quotes the libraries that the binary embeds.
	$(MAKE) build-debug
	$(DEBUG) crds --out crds
	$(DEBUG) crds --out charts/haptic-crds/definitions
	$(GENERATE) -- --haptic $(DEBUG)

.PHONY: cluster
cluster: announce-debug haproxies cluster-tools build-debug ## Start a local Kubernetes cluster
	@tests/tools/cluster.sh up $(HAPTIC_CLUSTER) $(DEBUG)

.PHONY: cluster-down
cluster-down: ## Stop the local cluster
	@tests/tools/cluster.sh down $(HAPTIC_CLUSTER) $(DEBUG)

SITE ?= $(HAPTIC_CACHE)/manual
.PHONY: site
site: site-tools ## Build the manual as a searchable site in SITE, and check every link and anchor
	@xtask/scripts/build_site.py $(HAPTIC_CACHE)/site "$(SITE)"

.PHONY: clean
clean: ## Remove build output, but keep the installed tools
	rm -rf $(CARGO_TARGET_DIR) target tests/examples/shop/common/generated

.PHONY: help
help: ## List the targets
	@list() { grep -hE "^($$1):.*## " $(MAKEFILE_LIST) | awk -F ':.*## ' '{printf "  make %-17s %s\n", $$1, $$2}'; }; \
	  echo "Everyday targets:"; for target in $(EVERYDAY); do list $$target; done; \
	  printf '\nOther targets:\n'; list '[a-z0-9-]+' | grep -vE "^  make ($$(tr ' ' '|' <<<'$(EVERYDAY)')) "

%-prerequisites:
	@xtask/scripts/prerequisites.sh $*

.PHONY: toolchain
toolchain:
	@xtask/scripts/prerequisites.sh build
	@# Installs the version and the Wasm targets of rust-toolchain.toml. Needs no network if they are present.
	@if command -v rustup >/dev/null; then rustup toolchain install >/dev/null 2>&1 || rustup toolchain install; fi
	$(if $(CROSS_TARGET),@xtask/scripts/prerequisites.sh cross && rustup --quiet target add $(CROSS_TARGET))
	@xtask/scripts/share-target.sh claim $(CARGO_TARGET_DIR)

.PHONY: announce-release announce-dist announce-debug announce-test
announce-release announce-dist announce-debug announce-test:
	@xtask/scripts/announce-build.sh $(@:announce-%=%)

.PHONY: plugins
plugins: toolchain ## Build the built-in plugins and the request engine's module
	@plugins/build-all.sh $(PLUGINS)

.PHONY: guests
guests: toolchain ## Build the misbehaving plugins that the tests load
	@tests/guests/build.sh $(GUESTS)

.PHONY: cluster-shop
cluster-shop: ## Deploy the example shop to the local cluster
	@tests/tools/cluster-shop.sh $(HAPTIC_CLUSTER) $(DEBUG)

.PHONY: authors-tools
authors-tools: build-debug ## Install the toolchains for Python and JavaScript plugins
	$(DEBUG) plugin toolchain

.PHONY: build-run
build-run: plugins ## Build the binary of `make run`, without serving the shop
	$(CARGO) build --bin haptic --no-default-features
	@$(RECORD_SOURCES)

.PHONY: build-debug
build-debug: plugins ## Build the binary of the tests
	$(CARGO) build --profile test --bin haptic
	@$(RECORD_SOURCES)

.PHONY: vet
vet: build-debug ## Run go vet on the test tools and on the Go plugins
	xtask/install/cluster.sh $(TOOLS_ROOT) vet
	xtask/install/firewall.sh $(TOOLS_ROOT) vet
	xtask/scripts/vet-plugins.sh $(DEBUG) $(TOOLS_ROOT)

.PHONY: deny
deny: toolchain ## Check the licences, bans and sources of all Rust dependencies
	@xtask/install/cargo-deny.sh $(CARGO_DENY_ROOT)
	@for workspace in . $(SIDE_WORKSPACES); do \
	  printf '== dependencies of %s: ' $$workspace; \
	  $(CARGO_DENY_ROOT)/bin/cargo-deny --manifest-path $$workspace/Cargo.toml --locked --log-level error \
	    check --config .deny.toml licenses bans sources; done

# With --examples, Cargo resolves the features of the dev-dependencies, and reuses the dependencies that clippy has checked.
.PHONY: docs
docs: toolchain ## Build the API documentation; warnings are errors
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --lib --bins --examples --no-deps --document-private-items
	@$(RECORD_SOURCES)

.PHONY: test-site
test-site: site-tools ## Test the checks of `make site`
	SITE_TOOLS=$(HAPTIC_CACHE)/site python3 -B xtask/scripts/test_site.py

# The binary embeds the packed libraries, so this target uses an existing one.
.PHONY: libraries
libraries: ## Pack charts/library-sources into charts/haptic/libraries
	@$(DEBUG) version &>/dev/null || $(MAKE) build-debug
	@xtask/scripts/pack-libraries.sh $(DEBUG) charts/haptic/libraries

.PHONY: generate-charts
generate-charts: helm-tools promtool haproxies build-tests ## Regenerate the chart schemas, values reference and expected manifests
	$(GENERATE) -- charts/haptic
	HAPTIC_BLESS=1 $(RUN_TESTS) --filter cases:: --filter queries:: e2e/charts

.PHONY: check-generated
check-generated: build-debug ## Fail if a file that `make generate` writes is out of date
	@fresh=$$(mktemp -d) && trap 'rm -rf "$$fresh"' EXIT && \
	  $(DEBUG) crds --out "$$fresh" && \
	  diff -ru crds "$$fresh" && diff -ru charts/haptic-crds/definitions "$$fresh" || \
	  { echo "error: the CRDs are out of date: run make generate and commit the result" >&2; exit 1; }
	@fresh=$$(mktemp -d) && trap 'rm -rf "$$fresh"' EXIT && \
	  xtask/scripts/pack-libraries.sh $(DEBUG) "$$fresh" && \
	  diff -ru charts/haptic/libraries "$$fresh" || { echo "error: charts/haptic/libraries is out of date: run make libraries" >&2; exit 1; }
	@$(GENERATE) -- --check --haptic $(DEBUG)
	@$(RECORD_SOURCES)
