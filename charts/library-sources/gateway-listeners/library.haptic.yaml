# The part of the library `gateway` that renders Gateways and ListenerSets: ports, listeners, binds, Services and statuses.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: gateway-listeners
spec:
  revision: "1"
