# The settings that all targets share. The Makefile includes this file first.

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
# The request engine differs between profiles, so a shared directory would make each build repeat the other.
RELEASE_PLUGINS := $(PLUGINS)-release
GUESTS := $(CARGO_TARGET_DIR)/guests
# TEST_HAPROXY is a binary that the tests run in place of the newest installed version.
ifdef TEST_HAPROXY
override HAPTIC_HAPROXY_DIR := $(HAPTIC_CACHE)/haproxy-substitute/bin
endif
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

RELEASE := $(CARGO_TARGET_DIR)/release/haptic
DEBUG := $(CARGO_TARGET_DIR)/debug/haptic
GENERATE := $(CARGO) run --quiet --profile test --bin generate
RECORD_SOURCES := xtask/scripts/share-target.sh record $(CARGO_TARGET_DIR)
TOOLS_ROOT := $(patsubst %/bin,%,$(HAPTIC_REGISTRY_TOOLS_DIR))
HAPTIC_CLUSTER := $(HAPTIC_REGISTRY_TOOLS_DIR)/haptic-cluster
CARGO_DENY_ROOT := $(HAPTIC_CACHE)/cargo-deny
SHELL_SCRIPTS = .ci/run $(shell find charts host plugins sdk tests xtask \( -name target -o -name node_modules \) -prune -o -name '*.sh' -print)
# Additional Cargo workspaces, each with its own lock file and lints.
SIDE_WORKSPACES := plugins sdk tests/fuzz
GUEST_PACKAGES = $(patsubst tests/guests/%/Cargo.toml,--package %,$(wildcard tests/guests/*/Cargo.toml))

# Runs quoted commands at the same time, and fails if one does.
CONCURRENTLY := bash -c 'printf "%s\0" "$$@" | xargs -0 -n 1 -P 0 bash -c' --
