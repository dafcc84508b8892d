# Project settings for `haptic plugin build`, `test`, `bench` and `push`.
name: example-plugin
language: go
# `build` embeds these, the README and the schemas. `license` and `source` are optional too.
description: An example
version: 0.1.0
# The component that `build` writes.
module: dist/example-plugin.wasm
# The plugin's config for cases that do not set their own.
config: {}
# Limits per call, with the same fields as in an HAProxyPlugin. The Go runtime starts in every instance.
limits:
  timeout: 1s
  memory: 128Mi
  outputBytes: 64Ki
# The component imports only haptic's own interfaces.
pure: true
# The validator gets the view of haproxy.cfg.
configView: v1
