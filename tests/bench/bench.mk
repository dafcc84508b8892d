# The targets that run benchmarks. The Makefile includes this file, and docs/performance.md has the methods.

BENCH := HAPTIC_BIN=$(RELEASE) HAPTIC_PLUGINS_DIR=$(RELEASE_PLUGINS) HAPTIC_GUESTS_DIR=$(GUESTS) \
  TRAEFIK=$(or $(TRAEFIK),$(HAPTIC_REGISTRY_TOOLS_DIR)/traefik) $(CARGO_TARGET_DIR)/release/haptic-bench
BASELINE := $(HAPTIC_CACHE)/previous-release-optimised
NEEDS_BASELINE = $(filter targets %-baseline,$(or $(filter-out --%,$(ARGS)),targets))
# The proxies that ARGS selects for bench-requests. If it names none, all run, including the baseline.
BENCH_PROXIES = $(or $(filter baseline haptic% haproxy% nginx traefik --help,$(ARGS)),baseline)

# The baseline is a `release` build too, so a ratio does not include a difference of profiles.
.PHONY: build-bench
build-bench: build
	$(CARGO) build --release -p haptic -p haptic-bench

.PHONY: bench
bench: haproxies build-bench guests ## Benchmark the load, calls and memory of plugins
	cd plugins && $(CARGO) build --profile native --package native-validators
	HAPTIC_NATIVE_VALIDATORS=$(CARGO_TARGET_DIR)/native/native-validators $(BENCH) plugins

.PHONY: bench-requests
bench-requests: bench-tools haproxies build-bench guests ## Benchmark requests against the previous release, HAProxy, nginx and Traefik; see ARGS=--help
	$(if $(HAPTIC_BASELINE),,$(if $(filter baseline,$(BENCH_PROXIES)),xtask/install/previous-release.sh $(BASELINE) release))
	PATH=$$PATH:/usr/sbin HAPTIC_BASELINE=$(or $(HAPTIC_BASELINE),$(BASELINE)) $(BENCH) requests $(ROUNDS:%=--rounds=%) $(ARGS)

.PHONY: bench-kubernetes
bench-kubernetes: bench-tools haproxies cluster-tools helm-tools conformance-tools build-bench ## Benchmark the chart in a cluster (needs root); see ARGS=--help
	$(if $(NEEDS_BASELINE),xtask/install/previous-release.sh $(BASELINE) release)
	HAPTIC_BASELINE=$(BASELINE) $(BENCH) kubernetes $(ARGS)

.PHONY: bench-start
bench-start: haproxies build ## Compare a cold render, its memory and a start without a cache with the previous release
	xtask/install/previous-release.sh $(BASELINE) release
	tests/tools/bench-start.py $(RELEASE) $(BASELINE)/haptic $(ARGS)

.PHONY: bench-exceptions
bench-exceptions: haproxies build ## Compare the cost of a change with and without exceptions to a route rule
	tests/tools/bench-exceptions.py $(RELEASE) $(ARGS)

.PHONY: bench-gateway
bench-gateway: ## Run the scenarios of bench-kubernetes that compare HTTPRoutes with Ingresses
	$(MAKE) bench-kubernetes ARGS="httproute plain"

.PHONY: bench-admission
bench-admission: ## Run the scenarios of bench-kubernetes that measure the admission webhook
	$(MAKE) bench-kubernetes ARGS="create-no-webhook create tls"
