# Exposes Services on TCP ports of their own. It uses the watches and snippets of the `ingress` library.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: tcp
spec:
  revision: "1"
  extraContext:
    tcp_services: {}
  extraContextSchema:
    tcp_services:
      description: TCP services by name, each with `port`, `namespace`, `service`, `service_port` and `send_proxy`.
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
  templateSnippets:
    frontends/70-tcp:
      template: |
        {% from "log-macros" import log_connections %}
        {% set ports = namespace(used=[http_port, extraContext | dig("https_port"), extraContext | dig("metrics_port")]) %}
        {% for name, entry in tcp_services | dictsort %}
        {% if entry.port in ports.used %}
        {{ fail("spec.extraContext.tcp_services." ~ name ~ ".port is " ~ entry.port ~ ", which another listener uses", hint="choose another port") }}
        {% endif %}
        {% set ports.used = ports.used + [entry.port] %}
        frontend tcp:{{ name }} from haptic-tcp
          {{ bind("tcp:" ~ name, entry.port, address=bind_address, dual_stack=true) }}
          {% include "frontend/00-accept-proxy" %}
          {{ log_connections([["namespace", entry.namespace, "word"], ["service", entry.service, "word"]]) }}
          default_backend tcp-service:{{ name }}
        {% endfor %}
    # Separate from the frontends, so that a change of endpoints renders only this snippet.
    backends/70-tcp:
      template: |
        {% for name, entry in tcp_services | dictsort %}
          {% include "tcp-backend" %}
        {% endfor %}
    tcp-backend:
      template: |
        {% set namespace_name = entry.namespace %}
        {% set state = namespace(policy={}) %}
        {% set check = none %}
        {% from "ingress-names" import shortened %}
        {% from "ingress-endpoints" import endpoint_servers %}
        {% from "ingress-service" import servers %}
        {% set port = {"name": entry.service_port} if entry.service_port is string else {"number": entry.service_port} %}
        {% set declared %}
        {% call try_part(field="the TCP service " ~ name) %}
          {% call backend("tcp-service:" ~ name, from="haptic-tcp", mode="tcp", balance="leastconn") %}
            {{ servers({"name": entry.service, "port": port}, mode="tcp", options={"send_proxy_v2": entry | dig("send_proxy")}) }}
          {% endcall %}
          true
        {% endcall %}
        {% endset %}
        {# The frontend needs its backend even if the tenant's endpoints are unusable. #}
        {% if not declared | trim %}
          {% call backend("tcp-service:" ~ name, from="haptic-tcp", mode="tcp", balance="leastconn") %}{% endcall %}
        {% endif %}
