# Project settings for `haptic plugin build`, `run`, `test`, `bench` and `push`.
name: example-plugin
language: javascript
# `build` embeds these, the README and the schemas. `license` and `source` are optional too.
description: An example
version: 0.1.0
# The component that `build` writes.
module: dist/example-plugin.wasm
# The operator's config. A policy's settings are separate.
config: {}
# The time to start an instance, and its memory, as in an HAProxyPlugin.
limits:
  timeout: 5s
  memory: 128Mi
# The component imports WASI's random numbers. With `true`, `crypto.getRandomValues` throws.
pure: false
# The time per request and what the plugin may use, as in an HAProxyPlugin.
request:
  timeout: 100ms
  bodyBytes: 0
  grants: {}
