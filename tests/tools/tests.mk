# The targets that run tests. The Makefile includes this file, and docs/development/testing.md describes the layers.

RUN_TESTS := HAPTIC_BIN=$(DEBUG) tests/tools/run-tests.py
# The targets that install the programs which a group of tests/tools/programs.txt declares.
programs = $(1)-prerequisites $(shell tests/tools/programs.sh installers $(1))
SELECTION = $(strip $(FILTER:%=--filter %) $(SUITES))
# One Gateway API conformance test for each kind of route, and one for addresses. `make conformance` runs them all.
GATEWAY_SAMPLE := GatewayStaticAddresses GRPCExactMethodMatching HTTPRouteSimpleSameNamespace TCPRouteReferenceGrant \
  TLSRouteSimpleSameNamespace
# Of `make test-cluster`, only the conformance sample and the quick start run the images of `make images`.
NEEDS_IMAGES = $(if $(FILTER),$(findstring quick,$(FILTER)),all)
CLUSTER_IMAGES := $(HAPTIC_CACHE)/cluster-images

.PHONY: cluster-images
cluster-images: build-tests ## Build the images of `make images` with the debug binary, for the test cluster
ifdef TEST_HAPROXY
	mkdir -p $(CLUSTER_IMAGES) && strip -o $(CLUSTER_IMAGES)/haptic $(DEBUG)
	host/haptic/packaging/images.sh $(CLUSTER_IMAGES)/haptic $(HAPTIC_CACHE)/haproxy-substitute $(CLUSTER_IMAGES)
	@# The next run without the variable builds them again.
	@touch --date=@0 $(CLUSTER_IMAGES)/images/index.json
else
	@if [ ! $(CLUSTER_IMAGES)/images/index.json -nt $(DEBUG) ]; then \
	  mkdir -p $(CLUSTER_IMAGES) && strip -o $(CLUSTER_IMAGES)/haptic $(DEBUG) && \
	  $(MAKE) images BINARY=$(CLUSTER_IMAGES)/haptic OUT=$(CLUSTER_IMAGES); fi
endif

.PHONY: build-tests
build-tests: toolchain announce-test plugins guests
	$(CARGO) build --profile test --all-targets
	@$(RECORD_SOURCES)

.PHONY: test-side
test-side: toolchain
	@for side in plugins sdk; do echo "== testing $$side"; (cd $$side && ../tests/tools/programs.sh run unit $(CARGO) test --quiet); done
	@$(RECORD_SOURCES)

.PHONY: check
check: lint check-generated test ## Run the lints and `make test`, and check the generated files

.PHONY: test-libraries
test-libraries: $(call programs,test) libraries build-tests ## Pack the libraries, and run the golden renders and the request cases
	$(RUN_TESTS) --filter golden:: --filter annotations::cases_pass_as_written e2e/standalone

.PHONY: test-proxy
test-proxy: $(call programs,test-proxy) build-tests ## Run the other tests with HAProxy
	$(RUN_TESTS) --layer $@ $(SELECTION)

.PHONY: test-cluster
test-cluster: $(call programs,test-cluster) build-tests $(if $(NEEDS_IMAGES),cluster-images) ## Run the tests in a cluster and those of the charts (needs root)
	$(if $(SELECTION),,tests/tools/conformance.sh run $(GATEWAY_SAMPLE))
	$(RUN_TESTS) --layer $@ $(SELECTION)

.PHONY: test-tools
test-tools: $(call programs,test-tools) browser build-tests authors-tools ## Run the tests with other languages, a browser and a registry
	$(RUN_TESTS) --layer $@ $(SELECTION)

.PHONY: test-core
test-core: $(call programs,test-core) build-tests ## Run the tests of the slower layers that CI runs (needs root)
	$(RUN_TESTS) --core $(SELECTION)

.PHONY: test-counts
test-counts: test-prerequisites toolchain ## Print the number of tests in each layer
	@$(RUN_TESTS) --count $(SELECTION)

.PHONY: test-long
test-long: ## Run every test, on every HAProxy version and at full length (needs root)
	@echo "the seed of this run is HAPTIC_SEED=$(HAPTIC_SEED)"
	HAPTIC_LONG_TESTS=1 $(MAKE) test test-proxy test-cluster test-tools
	$(CARGO) test --doc
	$(MAKE) test-soak test-cluster-tool test-recipes test-addons test-applications test-logins test-upgrade test-install test-images test-next-haproxy

# Nothing runs beside the soak, because its load leaves other tests too little CPU time for their timeouts.
.PHONY: test-soak
test-soak: $(call programs,cluster) build-tests ## Change routes under load for 30 minutes (needs root)
	HAPTIC_SOAK_SECONDS=$(or $(HAPTIC_SOAK_SECONDS),1800) $(RUN_TESTS) --filter soak:: e2e/cluster

.PHONY: test-recipes
test-recipes: $(call programs,test-recipes) build-tests ## Run docs/recipes in a cluster (needs root); RECIPES="jwt tcp" selects
	RECIPES="$(RECIPES)" $(RUN_TESTS) --show-output --layer $@ $(if $(RECIPES),--filter recipes::) $(SELECTION)

.PHONY: test-addons
test-addons: $(call programs,test-addons) build-tests ## Install haptic with Argo CD and Flux, and enforce its NetworkPolicies with kube-router (needs root)
	$(RUN_TESTS) --layer $@ $(SELECTION)

.PHONY: test-applications
test-applications: test-tools-prerequisites test-images-prerequisites haproxies registry-tools browser build-tests ## Run a registry, git, S3, gRPC and a browser through haptic; needs micromamba
	HAPTIC_BIN=$(DEBUG) tests/applications/run.sh

.PHONY: test-logins
test-logins: $(call programs,test-logins) browser build-tests ## Log in at Keycloak, and fail over Sentinel and cluster stores; needs Maven 3.10 and Java 25
	$(RUN_TESTS) --layer $@ $(SELECTION)

.PHONY: test-cluster-tool
test-cluster-tool: cluster-prerequisites ## Run the Go tests of the test cluster itself (needs root)
	xtask/install/cluster.sh $(TOOLS_ROOT) test

.PHONY: test-upgrade
test-upgrade: $(call programs,test-upgrade) cluster-images ## Upgrade from the previous release under load, and roll back (needs root)
	$(RUN_TESTS) --layer $@ $(SELECTION)

.PHONY: test-images
test-images: $(call programs,test-images) build-tests ## Build a release with a test key, verify it, and run it in the cluster and in qemu-user (needs root)
	rm -rf $(TEST_RELEASE) && mkdir -p $(TEST_RELEASE)
	COSIGN_PASSWORD= $(COSIGN) generate-key-pair --output-key-prefix $(TEST_RELEASE)/cosign
	COSIGN_PASSWORD= $(MAKE) release OUT=$(TEST_RELEASE) COSIGN_KEY=$(TEST_RELEASE)/cosign.key COSIGN_SIGNING_CONFIG=
	$(if $(OTHER_ARCH),,@echo "skipped: the test under qemu-user, because ARCHITECTURES is only $(HOST_ARCH)")
	HAPTIC_TEST_RELEASE=$(TEST_RELEASE) ARCHITECTURES="$(ARCHITECTURES)" $(RUN_TESTS) \
	  --filter published::$(if $(OTHER_ARCH),,the_pushed_release) e2e/charts

HAPROXY_VERSION ?= 3.4
.PHONY: conformance
conformance: cluster-prerequisites haproxies cluster-tools helm-tools conformance-tools cluster-images ## Run the Gateway API conformance suite (needs root); TESTS and HAPROXY_VERSION select
	HAPROXY_VERSION=$(HAPROXY_VERSION) tests/tools/conformance.sh run $(TESTS)

# The package has a directory of its own, because haptic would otherwise prefer it in every test.
NEXT_HAPROXY := $(or $(TEST_HAPROXY),$(HAPTIC_CACHE)/haproxy-next/bin/haproxy-3.5)

.PHONY: test-next-haproxy
test-next-haproxy: ## Run test-proxy and the conformance suite on Debian's HAProxy 3.5, or on the binary TEST_HAPROXY (needs root)
	@if [ -n "$(TEST_HAPROXY)" ] || HAPROXY_VERSIONS=3.5 xtask/install/haproxies.sh $(HAPTIC_CACHE)/haproxy-next; then \
	  $(MAKE) test-proxy conformance TEST_HAPROXY=$(NEXT_HAPROXY); \
	else \
	  echo "SKIPPED: Debian has no HAProxy 3.5, and TEST_HAPROXY is not set"; \
	fi

.PHONY: test-install
test-install: $(call programs,test-install) build-tests ## Try `cargo install --git` on the last commit, and check that the plugins are reproducible
	$(RUN_TESTS) --layer $@ $(SELECTION)

.PHONY: test-model
test-model: haproxies build-tests ## Run 10,000 steps of the model test
	HAPTIC_MODEL_STEPS=10000 $(RUN_TESTS) --show-output --filter model:: e2e/standalone

FUZZ_SECONDS ?= 40
.PHONY: fuzz
fuzz: toolchain ## Fuzz the sinks and parsers, each for FUZZ_SECONDS
	tests/tools/fuzz.sh $(FUZZ_SECONDS)
