apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: NAME
spec:
  revision: "1"
  requires: {libraries: [ingress]}
  # Templates read these objects under this name in `resources`.
  watchedResources:
    NAME: {apiVersion: example.com/v1, resources: sites, kind: Site}
