# HAProxy's own Prometheus exporter, in a frontend of its own. Needs a HAProxy that is built with it (`haproxy -vv` says
# "prometheus-exporter"; the packages of haproxy.org and of distributions are).
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: metrics
spec:
  revision: "1"
  extraContext:
    metrics_port: 8404
    # Where Prometheus reaches it; none = where the other frontends listen.
    metrics_address: ""
  templateSnippets:
    # Nobody asks for hosts here: the route table and the hook `frontend` are those of other frontends.
    frontends/90-metrics:
      template: |
        frontend metrics from haptic
          {{ bind("metrics", metrics_port, address=metrics_address or bind_address) }}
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
