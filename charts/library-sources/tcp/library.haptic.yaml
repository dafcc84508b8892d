# Exposes Services on TCP ports of their own. It uses the watches and snippets of the `ingress` library.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: tcp
spec:
  revision: "1"
  requires: {libraries: [ingress]}
  extraContext:
    tcp_services: {}
  extraContextSchema:
    tcp_services:
      description: TCP services by name, each with `port`, `namespace`, `service` and `service_port`. `send_proxy`, `allow_list`, `deny_list` and `connection_limit` are optional.
      type: object
      propertyNames: {pattern: "^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$"}
      additionalProperties:
        type: object
        required: [port, namespace, service, service_port]
        properties:
          port: {type: integer, minimum: 1, maximum: 65535}
          namespace: {type: string, pattern: "^[a-z0-9][a-z0-9-]{0,62}$"}
          service: {type: string, pattern: "^[a-z0-9][a-z0-9-]{0,62}$"}
          service_port: {x-kubernetes-int-or-string: true, minimum: 1, maximum: 65535, pattern: "^[a-z0-9-]*[a-z][a-z0-9-]*$"}
          send_proxy: {type: boolean}
          allow_list: {type: array, minItems: 1, items: {type: string, format: network}}
          deny_list: {type: array, items: {type: string, format: network}}
          connection_limit: {type: integer, minimum: 1}
