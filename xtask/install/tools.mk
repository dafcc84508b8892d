# The targets that install tools for the tests, the benchmarks and the manual. The Makefile includes this file.

.PHONY: haproxies
haproxies: ## Install HAProxy 3.0, 3.2 and 3.4 side by side for the tests
ifdef TEST_HAPROXY
	xtask/install/haproxies.sh $(HAPTIC_CACHE)/haproxy
	xtask/install/substitute-haproxy.sh $(TEST_HAPROXY) $(HAPTIC_CACHE)/haproxy $(HAPTIC_CACHE)/haproxy-substitute
else
	xtask/install/haproxies.sh $(patsubst %/bin,%,$(HAPTIC_HAPROXY_DIR))
endif

.PHONY: registry-tools
registry-tools: ## Install an OCI registry and cosign for the tests
	xtask/install/registry-tools.sh $(TOOLS_ROOT)

.PHONY: oauth2-proxy
oauth2-proxy: ## Install oauth2-proxy for the tests of external authentication
	xtask/install/oauth2-proxy.sh $(TOOLS_ROOT)

.PHONY: oidc-provider
oidc-provider: ## Install an OpenID provider for the tests of logins
	xtask/install/npm-tool.sh tests/tools/oidc-provider $(HAPTIC_CACHE)

.PHONY: cluster-tools
cluster-tools: traffic-tool ## Build the test cluster and install Kubernetes
	xtask/install/cluster.sh $(TOOLS_ROOT)

.PHONY: traffic-tool
traffic-tool: ## Build the gRPC, WebSocket and HTTP/3 clients of the tests
	xtask/install/traffic.sh $(TOOLS_ROOT)

.PHONY: browser
browser: ## Install Chromium and its driver for the tests of the status page and of logins
	@xtask/install/browser.sh

.PHONY: helm-tools
helm-tools: ## Install Helm 3 and Helm 4 for the chart tests
	xtask/install/helm.sh $(TOOLS_ROOT)

.PHONY: promtool
promtool: ## Install promtool for the test of the alerts
	xtask/install/promtool.sh $(TOOLS_ROOT)

.PHONY: gateway-crds
gateway-crds:
	xtask/install/conformance.sh $(TOOLS_ROOT) crds

.PHONY: conformance-tools
conformance-tools: ## Build the Gateway API conformance suite from its Go module
	xtask/install/conformance.sh $(TOOLS_ROOT)

.PHONY: site-tools
site-tools:
	@xtask/scripts/prerequisites.sh site
	@xtask/install/mdbook.sh $(HAPTIC_CACHE)/site
	@xtask/install/npm-tool.sh xtask/scripts/site $(HAPTIC_CACHE)

.PHONY: previous-release
previous-release: ## Build the previous release from git history for the upgrade test
	xtask/install/previous-release.sh $(HAPTIC_CACHE)/previous-release

.PHONY: bench-tools
bench-tools: ## Install h2load, nginx and Traefik for the benchmarks; TRAEFIK selects another binary
	@xtask/scripts/prerequisites.sh bench
	$(if $(TRAEFIK),,xtask/install/traefik.sh $(TOOLS_ROOT))

.PHONY: release-tools
release-tools: registry-tools helm-tools ## Install cosign, Helm and oras for `make release` and `make push`
	xtask/install/oras.sh $(TOOLS_ROOT)

.PHONY: cert-manager
cert-manager: ## Build cert-manager's controllers from its Go module
	xtask/install/cert-manager.sh $(TOOLS_ROOT)

.PHONY: flux
flux: ## Build Flux's source, Helm and Kustomize controllers from their Go modules
	xtask/install/flux.sh $(TOOLS_ROOT)

.PHONY: firewall-tool
firewall-tool:
	xtask/install/firewall.sh $(TOOLS_ROOT)

.PHONY: argocd
argocd:
	xtask/install/argocd.sh $(TOOLS_ROOT)

.PHONY: kube-router
kube-router: ## Build kube-router, which enforces NetworkPolicies in the test cluster
	xtask/install/kube-router.sh $(TOOLS_ROOT)

.PHONY: grpcurl
grpcurl:
	xtask/install/grpcurl.sh $(TOOLS_ROOT)

.PHONY: psql
psql:
	xtask/install/psql.sh $(HAPTIC_CACHE)/psql

.PHONY: keycloak
keycloak:
	xtask/install/keycloak.sh $(HAPTIC_CACHE)/keycloak
