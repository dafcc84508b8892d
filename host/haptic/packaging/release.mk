# The targets that build, sign and push a release. The Makefile includes this file, and CONTRIBUTING.md has the steps.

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
export CARGO_TARGET_$(shell tr a-z- A-Z_ <<<$(CROSS_TARGET))_LINKER ?= $(ARCH)-linux-gnu-gcc
endif

# The binary for archives and images. It uses link-time optimisation, which makes the build slower.
dist_of = $(CARGO_TARGET_DIR)/$(patsubst %,%-unknown-linux-gnu/,$(filter-out $(HOST_ARCH),$(1)))dist/haptic
DIST := $(call dist_of,$(ARCH))
DIST_PLUGINS := $(PLUGINS)-$(ARCH)
IMAGE_HAPROXIES := $(HAPTIC_CACHE)/image-haproxy
# The binary that is packaged. If BINARY is set, nothing is built.
PACKAGED := $(or $(BINARY),$(DIST))
PACKAGED_BUILD := $(if $(BINARY),,dist)
# Keeps the builder's paths out of the binary.
REMAPS = $(or $(CARGO_HOME),$(HOME)/.cargo)=/cargo $(CURDIR)=/haptic $(CARGO_TARGET_DIR)=/target $(shell rustc --print sysroot)=/rust
DIST_VARIABLES = RUSTFLAGS="$(RUSTFLAGS) $(REMAPS:%=--remap-path-prefix=%)" CFLAGS="$(CFLAGS) $(REMAPS:%=-ffile-prefix-map=%)" \
  HAPTIC_PLUGINS_DIR=$(DIST_PLUGINS)
DIST_BUILD = $(DIST_VARIABLES) $(CARGO) build --locked --profile dist $(CROSS_TARGET:%=--target %)

.PHONY: dist
dist: dist-plugins ## Build the binary for the archive and the images
	$(DIST_BUILD) -p haptic
	@echo "built $(DIST)"

.PHONY: dist-plugins
dist-plugins: toolchain announce-dist
	@$(DIST_VARIABLES) plugins/build-all.sh $(DIST_PLUGINS) --profile dist $(CROSS_TARGET:%=--target %)

.PHONY: package
package: package-prerequisites $(PACKAGED_BUILD) ## Build the release archive and its checksum in OUT
	host/haptic/packaging/archive.sh $(PACKAGED) $(OUT)

.PHONY: install
install: $(PACKAGED_BUILD) ## Install the binary, man pages, completions, systemd unit and charts under DESTDIR and PREFIX
	host/haptic/packaging/install.sh $(PACKAGED) "$(PREFIX)" "$(DESTDIR)"

.PHONY: image-haproxies
image-haproxies: images-prerequisites
	$(if $(CROSS_TARGET),@xtask/scripts/prerequisites.sh cross)
	HAPROXY_ARCH=$(ARCH) HAPROXY_NEWEST=1 xtask/install/haproxies.sh $(IMAGE_HAPROXIES)/$(ARCH)

.PHONY: images
images: image-haproxies $(PACKAGED_BUILD) ## Build the OCI images in OUT, without a daemon or a base image
	host/haptic/packaging/images.sh $(PACKAGED) $(IMAGE_HAPROXIES)/$(ARCH) $(OUT)

LOCAL_IMAGES := $(CARGO_TARGET_DIR)/images

.PHONY: local-images
local-images: image-haproxies announce-debug build-run ## Pack the binary of `make run` into image archives for kind or k3d, in target/images
	mkdir -p $(LOCAL_IMAGES) && strip -o $(LOCAL_IMAGES)/haptic $(DEBUG)
	host/haptic/packaging/images.sh $(LOCAL_IMAGES)/haptic $(IMAGE_HAPROXIES)/$(ARCH) $(LOCAL_IMAGES)
	host/haptic/packaging/export-images.sh $(LOCAL_IMAGES)/images $(LOCAL_IMAGES)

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
