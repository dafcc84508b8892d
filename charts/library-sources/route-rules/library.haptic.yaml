# The request engine has replaced the scripts of this library. It remains for configurations that name it.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: route-rules
  annotations: {haptic.rs/library-edition: v3, haptic.rs/engine-interface: "3"}
spec:
  revision: "1"
