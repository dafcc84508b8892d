# Project settings for `haptic plugin build`, `test`, `bench` and `push`.
name: example-plugin
language: python
# `build` embeds these, the README and the schemas. `license` and `source` are optional too.
description: An example
version: 0.1.0
# The component that `build` writes.
module: dist/example-plugin.wasm
# The plugin's config for cases that do not set their own.
config: {}
# The version of the route list that the plugin reads. The operator sets the same on its entry in `validators`.
routes: v1
# Limits per call, as in an HAProxyPlugin. The output has room for a finding on each of 20,000 routes.
limits:
  timeout: 10s
  memory: 128Mi
  outputBytes: 8Mi
# The component imports only haptic's own interfaces.
pure: true
