# Project settings for `haptic plugin build`, `run`, `test`, `bench` and `push`.
name: example-plugin
language: rust
# `build` embeds these, the README and the schemas. `license` and `source` are optional too.
description: An example
version: 0.1.0
# The component that `build` writes.
module: dist/example-plugin.wasm
# The operator's config. A policy's settings are separate.
config: {}
# The time to start an instance, and its memory, as in an HAProxyPlugin.
limits:
  timeout: 1s
  memory: 16Mi
# Build for wasm32-unknown-unknown, without WASI. The grants `clock` and `random` need `false`.
pure: true
# The time per request and what the plugin may use, as in an HAProxyPlugin.
request:
  timeout: 100ms
  bodyBytes: 0
  grants: {}
