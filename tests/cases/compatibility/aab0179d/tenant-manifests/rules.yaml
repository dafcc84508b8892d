apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata: {name: route-rules, namespace: haptic}
spec:
  module: {builtin: {name: route-rules}}
  limits: {timeout: 10s, outputBytes: 32Mi}
  config:
    rules:
      - {name: not-internal, expression: "!route.host.endsWith('.internal')", message: must not be in .internal}
