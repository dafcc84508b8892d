# Serves HAProxy's built-in Prometheus exporter on a dedicated frontend. HAProxy must be built with the exporter
# (`haproxy -vv` lists "prometheus-exporter"), as the haproxy.org and distribution packages are.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: metrics
spec:
  revision: "1"
  extraContext:
    metrics_port: 8404
    metrics_address: ""
  extraContextSchema:
    metrics_port: {description: The port of HAProxy's Prometheus exporter., type: integer, minimum: 1, maximum: 65535}
    metrics_address: {description: The exporter's listen address. Empty means `bind_address`., type: string, nullable: true}
  templateSnippets:
    # This frontend does not route by host, so it uses neither the routing table nor the `frontend` hook.
    frontends/90-metrics:
      template: |
        frontend metrics from haptic
          {{ bind("metrics", metrics_port, address=metrics_address or bind_address, dual_stack=true) }}
          http-request use-service prometheus-exporter if { path /metrics }
          http-request return status 404 content-type text/plain string "this is /metrics and nothing else\n"
  validationTests:
    metrics-are-served-on-a-port-of-their-own:
      extraContext: {metrics_port: 9404, metrics_address: 192.0.2.7}
      assertions:
        - {type: match_count, pattern: "bind 192\\.0\\.2\\.7:9404", expected: "1"}
        - {type: match_order, patterns: ["frontend metrics from haptic", "use-service prometheus-exporter if \\{ path /metrics \\}", "return status 404"]}
    metrics-are-accepted-by-haproxy:
      assertions:
        - {type: haproxy_valid}
        - {type: deterministic}
