# Routes and their filters as map data, so that changing them needs no reload. docs/development/frontend.md#route-tables has the formats.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: routing
  annotations: {haptic.rs/library-edition: v3, haptic.rs/engine-interface: "3"}
spec:
  revision: "1"
  requires: {libraries: [base]}
