# The request engine has replaced the scripts of this library. It remains for configurations that name it.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: route-rules
spec:
  revision: "1"
