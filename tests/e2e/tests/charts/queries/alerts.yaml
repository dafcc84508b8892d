# Cases for `promtool test rules`. A test of the chart runs them on its PrometheusRule, which it writes to rules.yaml.
# Each case lists all alerts of these names that fire, so its other series must raise none.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  - name: a check of the render gate does not finish
    interval: 1m
    input_series:
      - {series: 'haptic_haproxy_checks_total{namespace="slow",verdict="unfinished"}', values: 0x5 1x30}
      - {series: 'haptic_haproxy_checks_total{namespace="fast",verdict="unfinished"}', values: 0x35}
      - {series: 'haptic_haproxy_checks_total{namespace="fast",verdict="passed"}', values: 0+5x35}
    promql_expr_test:
      - expr: &gate count by (namespace) (ALERTS{alertname="HapticRenderChecksUnfinished",alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{namespace="slow"}', value: 1}]
      - {expr: *gate, eval_time: 30m, exp_samples: []}

  - name: a request host is down, has restarted, or is not needed
    interval: 1m
    input_series:
      - {series: 'haptic_request_host_up{pod="down"}', values: 0x10}
      - {series: 'haptic_request_host_restarts_total{pod="down"}', values: 0+6x10}
      - {series: 'haptic_request_host_up{pod="restarted"}', values: 1x7 0 1 1}
      - {series: 'haptic_request_host_restarts_total{pod="restarted"}', values: 0x7 1 1 1}
      - {series: 'haptic_request_host_up{pod="without-checks"}', values: 0x10}
      - {series: 'haptic_request_host_restarts_total{pod="without-checks"}', values: 3x10}
    promql_expr_test:
      - expr: count by (alertname, pod) (ALERTS{alertname=~"HapticRequestHost.*",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HapticRequestHostDown",pod="down"}', value: 1}
          - {labels: '{alertname="HapticRequestHostRestarts",pod="down"}', value: 1}
          - {labels: '{alertname="HapticRequestHostRestarts",pod="restarted"}', value: 1}

  - name: the store of rate limits is down, or has failed over
    interval: 1m
    input_series:
      - {series: 'haptic_rate_limit_fallbacks_total{namespace="down"}', values: 0+60x15}
      - {series: 'haptic_rate_limit_fallbacks_total{namespace="failover"}', values: 0x11 500x3}
      - {series: 'haptic_rate_limit_fallbacks_total{namespace="unused"}', values: 0x15}
    promql_expr_test:
      - expr: count by (namespace) (ALERTS{alertname="HapticRateLimitsNotShared",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{namespace="down"}', value: 1}]

  - name: a pod is saturated, and a store is down
    interval: 1m
    input_series:
      - {series: 'haptic_agent_haproxy_connections{namespace="full"}', values: 300x10}
      - {series: 'haptic_agent_haproxy_max_connections{namespace="full"}', values: 300x10}
      - {series: 'haptic_agent_haproxy_connections{namespace="busy"}', values: 200x10}
      - {series: 'haptic_agent_haproxy_max_connections{namespace="busy"}', values: 300x10}
      - {series: 'haptic_store_connection_failures_total{namespace="down"}', values: 0+60x10}
      - {series: 'haptic_store_connection_failures_total{namespace="failover"}', values: 0x8 5x1}
    promql_expr_test:
      - expr: count by (namespace) (ALERTS{alertname=~"HapticConnectionsNearLimit|HapticStoreDown",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{namespace="full"}', value: 1}, {labels: '{namespace="down"}', value: 1}]

  - name: checks fail, and denials do not count
    interval: 1m
    input_series:
      # One pod with little of the traffic fails.
      - {series: 'haptic_request_checks_total{namespace="shop",check="gate",instance="a",outcome="continue"}', values: 0+6000x10}
      - {series: 'haptic_request_checks_total{namespace="shop",check="gate",instance="b",outcome="overloaded"}', values: 0+60x10}
      - {series: 'haptic_request_checks_total{check="unknown",instance="a",outcome="missing"}', values: 0+60x10}
      - {series: 'haptic_request_checks_total{namespace="denied",check="jwt",instance="a",outcome="respond"}', values: 0+600x10}
      - {series: 'haptic_request_checks_total{namespace="denied",check="jwt",instance="a",outcome="failed"}', values: 0x10}
      - {series: 'haptic_request_checks_total{namespace="idle",check="jwt",instance="a",outcome="failed"}', values: 7x10}
      - {series: 'haptic_request_checks_total{namespace="once",check="jwt",instance="a",outcome="failed"}', values: 0x7 1 1 1}
      # Sessions keep working, and only logins fail.
      - {series: 'haptic_request_checks_total{namespace="logins",check="oidc",instance="a",outcome="continue"}', values: 0+6000x10}
      - {series: 'haptic_request_checks_total{namespace="logins",check="oidc",instance="a",outcome="timeout"}', values: 0+2x10}
      - {series: 'haptic_request_checks_total{namespace="no-keys",check="jwt",instance="a",outcome="failed"}', values: 0+60x10}
    promql_expr_test:
      - expr: count by (namespace, check) (ALERTS{alertname="HapticRequestChecksFail",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{namespace="shop",check="gate"}', value: 1}
          - {labels: '{check="unknown"}', value: 1}
          - {labels: '{namespace="no-keys",check="jwt"}', value: 1}
      - expr: count by (namespace) (ALERTS{alertname="HapticIdentityProviderUnavailable",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{namespace="logins"}', value: 1}, {labels: '{namespace="no-keys"}', value: 1}]

  - name: a route has many 5xx responses, a low share of them, or little traffic
    interval: 1m
    input_series:
      - {series: 'haptic_http_requests_total{namespace="shop",ingress="broken",service="web",code="2xx"}', values: 0+540x10}
      - {series: 'haptic_http_requests_total{namespace="shop",ingress="broken",service="web",code="5xx"}', values: 0+60x10}
      - {series: 'haptic_http_requests_total{namespace="shop",ingress="busy",service="web",code="2xx"}', values: 0+6000x10}
      - {series: 'haptic_http_requests_total{namespace="shop",ingress="busy",service="web",code="4xx"}', values: 0+6000x10}
      - {series: 'haptic_http_requests_total{namespace="shop",ingress="busy",service="web",code="5xx"}', values: 0+60x10}
      - {series: 'haptic_http_requests_total{namespace="shop",ingress="quiet",service="web",code="5xx"}', values: 0+1x10}
    promql_expr_test:
      - expr: count by (ingress) (ALERTS{alertname="HapticServerErrors",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{ingress="broken"}', value: 1}]

  # The clock starts at 0, so the values are the seconds until the expiry.
  - name: a certificate expires soon, has expired, is renewed or is valid for long
    interval: 1m
    input_series:
      - {series: 'haptic_tls_certificate_expiry_timestamp_seconds{namespace="shop",secret="soon",file="a"}', values: 500000x70}
      - {series: 'haptic_tls_certificate_expiry_timestamp_seconds{namespace="shop",secret="expired",file="b"}', values: 600x70}
      - {series: 'haptic_tls_certificate_expiry_timestamp_seconds{namespace="shop",secret="renewed",file="c"}', values: 600x30 7000000x39}
      - {series: 'haptic_tls_certificate_expiry_timestamp_seconds{namespace="shop",secret="valid",file="d"}', values: 700000x70}
      - {series: 'haptic_tls_certificate_expiry_timestamp_seconds{file="own"}', values: 600x70}
    promql_expr_test:
      - expr: count by (alertname, secret, file) (ALERTS{alertname=~"HapticServedCertificate.*",alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="HapticServedCertificateExpires",secret="soon",file="a"}', value: 1}
          - {labels: '{alertname="HapticServedCertificateExpired",secret="expired",file="b"}', value: 1}
          - {labels: '{alertname="HapticServedCertificateExpired",file="own"}', value: 1}

  - name: a route is closed, also through a failover, or only until its Secret arrives
    interval: 1m
    input_series:
      - {series: 'haptic_closed_routes{namespace="shop",kind="Ingress",name="admin",instance="a"}', values: 2x7 stale}
      - {series: 'haptic_closed_routes{namespace="shop",kind="Ingress",name="admin",instance="b"}', values: _x8 2x2}
      - {series: 'haptic_closed_routes{namespace="shop",kind="Ingress",name="new",instance="b"}', values: _x9 1 1}
      - {series: 'haptic_closed_routes{namespace="shop",kind="HTTPRoute",name="fixed",instance="a"}', values: 1x6 stale}
    promql_expr_test:
      - expr: count by (namespace, kind, name) (ALERTS{alertname="HapticRouteClosed",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{namespace="shop",kind="Ingress",name="admin"}', value: 1}]

  - name: a dependency fails, has failed once, or denies requests
    interval: 1m
    input_series:
      # A series appears with its first response.
      - {series: 'haptic_http_responses_total{namespace="shop",ingress="sso",status="500",reason="auth_unavailable"}', values: _x3 1+1x12}
      - {series: 'haptic_http_responses_total{namespace="shop",ingress="firewall",status="503",reason="check_unavailable"}', values: 0+60x15}
      - {series: 'haptic_http_responses_total{namespace="shop",ingress="once",status="500",reason="auth_unavailable"}', values: 1x9 50x5}
      - {series: 'haptic_http_responses_total{namespace="shop",ingress="denied",status="401",reason="auth_denied"}', values: 0+60x15}
      - {series: 'haptic_http_responses_total{namespace="shop",ingress="application",status="500",reason="backend"}', values: 0+60x15}
    promql_expr_test:
      - expr: count by (ingress, reason) (ALERTS{alertname="HapticDependencyFails",alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{ingress="sso",reason="auth_unavailable"}', value: 1}
          - {labels: '{ingress="firewall",reason="check_unavailable"}', value: 1}
