# Turns the options of an Ingress into routes, policies and backends. docs/development/frontend.md#from-an-object-to-a-map-entry describes the stages.
# An include inside a macro or a `call` block sees only the variables that the block names, so `visible` lists them.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: annotation-routes
spec:
  revision: "1"
  extraContext:
    affinity_cookie_key: haptic
  extraContextSchema:
    affinity_cookie_key:
      description: Is hashed with a pod's address to form affinity cookies. A private value keeps clients from guessing the addresses.
      type: string
      pattern: "^[A-Za-z0-9._-]{1,128}$"
