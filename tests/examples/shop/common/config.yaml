# The shop's configuration. It uses the templates from the libraries and adds a few of its own.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: shop
  namespace: haptic
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: haproxy
  credentialsSecretRef:
    name: haptic-credentials
  libraryRefs:
    - name: base
      revision: "1"
    - name: ssl
      revision: "1"
    - name: ingress
      revision: "1"
  plugins:
    - name: error-file
    - name: policy
    - name: network
  validators:
    # HAProxy sends an error file to clients verbatim, so it must be a complete HTTP response.
    - plugin: error-file
      files: ["general/*.http"]
    # Rejects directives that HAProxy accepts but the site's policy forbids.
    - plugin: policy
  extraContext:
    # The address and ports that the shop is served on.
    bind_address: 127.0.0.1
    http_port: 8080
    https_port: 8443
    # Served to clients that send no SNI name, or one that matches no Ingress.
    default_certificate:
      namespace: shop
      name: default-tls
    # Requests from these networks reach the backends with the header X-Shop-Network: office.
    office_networks:
      - 127.0.0.0/8
      - 10.20.0.0/16
      - 10.20.30.0/24
  templateSnippets:
    # `frontend` is a hook in the `base` library, so these lines are added to every frontend.
    frontend/40-shop:
      template: |
        errorfile 503 general/503.http
        http-request set-header X-Shop-Network %[src,map_ip({{ map_file("networks.map") }},outside)]
  maps:
    # The `network` plugin's filter merges and sorts the networks.
    networks.map:
      template: |
        {% for network in office_networks | cidr_collapse -%}
        {{ network }} office
        {% endfor %}
  files:
    503.http:
      template: |
        HTTP/1.1 503 Service Unavailable
        Content-Type: text/html; charset=utf-8
        Cache-Control: no-store

        <!doctype html>
        <title>The shop is closed for a moment</title>
        <h1>The shop is closed for a moment</h1>
        <p>No server of this service answers. Please try again soon.</p>
