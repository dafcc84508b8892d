# Project settings for `haptic plugin build`, `test` and `push`.
name: example-plugin
language: cel
# `build` embeds these and the README. `license` and `source` are optional too.
description: An example
version: 0.1.0
# Limits per call, with the same fields as in an HAProxyPlugin.
limits:
  timeout: 10s
# With `rules` for routes, also set `routes: v1`.
