# `haptic run DIR` applies every change to the files in this directory.
# `haptic validate DIR` checks them without running HAProxy.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: main
spec:
  # `haptic library show NAME` prints a library with its settings and snippets.
  libraryRefs:
    - {name: base, bundled: true}
    - {name: ssl, bundled: true}
    - {name: ingress, bundled: true}
    # The haptic.rs/ annotations and RoutePolicies. `ingress` would load this library too.
    - {name: annotations, bundled: true}
  extraContext:
    # Remove this line to accept connections from other machines.
    bind_address: 127.0.0.1
    http_port: 8080
    https_port: 8443
    # The port in redirects to HTTPS. Remove this line if clients connect to 443.
    public_https_port: 8443
  templateSnippets:
    # A snippet named HOOK/NAME is added where a library calls that hook.
    default-backend/50-welcome:
      template: |
        http-request return status 200 content-type text/plain string "haptic is running\n" if { path / } { req.hdr(host),host_only -m reg ^(localhost|127[.][0-9.]+)$ }
    frontend/40-error-page:
      template: |
        errorfile 503 general/503.http
  files:
    503.http:
      template: |
        HTTP/1.1 503 Service Unavailable
        Content-Type: text/plain
        Cache-Control: no-store

        No server of this service is available.
  plugins:
    - name: error-file
  validators:
    # HAProxy sends an error file to clients as it is, so this plugin rejects one that is not a complete HTTP response.
    - plugin: error-file
      files: ["general/*.http"]
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata:
  name: error-file
spec:
  module:
    builtin: {name: error-file}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: haptic
  annotations:
    ingressclass.kubernetes.io/is-default-class: "true"
spec:
  controller: haptic.rs/ingress
