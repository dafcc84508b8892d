# Serves HAProxy's built-in Prometheus exporter on a dedicated frontend. HAProxy must be built with the exporter
# (`haproxy -vv` lists "prometheus-exporter"), as the haproxy.org and distribution packages are.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: metrics
spec:
  revision: "1"
  requires: {libraries: [base]}
  extraContext:
    metrics_port: 8404
    metrics_address: ""
    metrics_per_server: true
  extraContextSchema:
    metrics_port: {description: The port of HAProxy's Prometheus exporter., type: integer, minimum: 1, maximum: 65535}
    metrics_address: {description: The exporter's listen address. Empty means `bind_address`., type: string, nullable: true}
    metrics_per_server: {description: Whether a scrape without a `scope` parameter has series for each server., type: boolean}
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
