# The part of the library `annotations` for address lists, authentication, client certificates and rate limits.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: route-access
spec:
  revision: "1"
