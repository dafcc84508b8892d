# The part of the library `gateway` that renders routes, their backends and BackendTLSPolicies.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: gateway-routes
  annotations: {haptic.rs/library-edition: v3, haptic.rs/engine-interface: "3"}
spec:
  revision: "1"
