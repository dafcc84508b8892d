# The part of the library `annotations` for regex paths, rewrites, redirects and locations.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: route-rules
  annotations: {haptic.rs/library-edition: v3}
spec:
  revision: "1"
