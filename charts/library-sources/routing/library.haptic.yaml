# Routes and their filters as map data, so that changing them needs no reload. docs/development/frontend.md#route-tables has the formats.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: routing
spec:
  revision: "1"
  requires: {libraries: [base]}
