# The part of the library `gateway` that renders routes, their backends and BackendTLSPolicies.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: gateway-routes
spec:
  revision: "1"
