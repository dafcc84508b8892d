# Enforces the policies of routes, which are data in their map values. docs/development/frontend.md#from-an-object-to-a-map-entry has the formats.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: route-policies
spec:
  revision: "1"
