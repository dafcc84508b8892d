# The `spec` of a PrometheusRule. docs/operations/runbooks.md has one section per alert.
# The chart adds a `runbook_url` annotation to each alert if metrics.prometheusRule.docsBaseUrl is set.
groups:
  - name: haptic-controller
    rules:
      - alert: HapticNoLeader
        expr: sum by (namespace, job) (haptic_leader_election_is_leader) == 0 or absent(haptic_leader_election_is_leader)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No haptic controller is the leader, so changes are not deployed to HAProxy.
          runbook: docs/operations/runbooks.md#hapticnoleader
      - alert: HapticTwoLeaders
        expr: sum by (namespace, job) (haptic_leader_election_is_leader) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: More than one controller replica reports being the leader. Agents accept only the most recent leader.
          runbook: docs/operations/runbooks.md#haptictwoleaders
      - alert: HapticConfigRefused
        expr: max by (namespace, reason) (haptic_config_validated{status="False"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The latest configuration was rejected ({{ $labels.reason }}) and is not deployed.
          runbook: docs/operations/runbooks.md#hapticconfigrefused
      - alert: HapticReconciliationFails
        expr: >-
          sum by (namespace, phase) (increase(haptic_reconciliation_errors_total[10m])) > 0
          and on (namespace) sum by (namespace) (increase(haptic_reconciliation_total[10m])) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Reconciliation is failing in the {{ $labels.phase }} phase, and none has succeeded in the last 10 minutes.
          runbook: docs/operations/runbooks.md#hapticreconciliationfails
      - alert: HapticRetainedConfigActive
        expr: max by (namespace) (haptic_retained_config_active) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No controller can render. New pods run the retained configuration, and changes are not deployed to HAProxy.
          runbook: docs/operations/runbooks.md#hapticretainedconfigactive
      - alert: HapticRenderRefusedByHAProxy
        expr: sum by (namespace) (increase(haptic_haproxy_checks_total{verdict="refused"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: HAProxy rejected a rendered configuration. The cause is quarantined, or the render is not deployed.
          runbook: docs/operations/runbooks.md#hapticrenderrefusedbyhaproxy
      - alert: HapticRenderChecksUnfinished
        expr: sum by (namespace) (increase(haptic_haproxy_checks_total{verdict="unfinished"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: The render gate could not finish a check of a rendered configuration.
          runbook: docs/operations/runbooks.md#hapticrenderchecksunfinished
      - alert: HapticObjectsLeftOut
        expr: max by (namespace) (haptic_rejected_watched_inputs) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} objects are excluded from the HAProxy configuration."
          runbook: docs/operations/runbooks.md#hapticobjectsleftout
      - alert: HapticFleetNotConverged
        expr: >-
          (haptic_haproxy_fleet_size - haptic_haproxy_fleet_converged > 0)
          and on (instance) haptic_leader_election_is_leader == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} HAProxy pods are not running the latest rendered configuration."
          runbook: docs/operations/runbooks.md#hapticfleetnotconverged
      - alert: HapticDeploymentFails
        expr: max by (namespace) (haptic_deployment_consecutive_failures) >= 3
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Deployment to an HAProxy pod has failed at least three times in a row.
          runbook: docs/operations/runbooks.md#hapticdeploymentfails
      - alert: HapticPodsRejected
        expr: max by (namespace) (haptic_haproxy_pods{state="rejected"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: HAProxy pods receive no configuration because their HAProxy or agent version is incompatible with the controller.
          runbook: docs/operations/runbooks.md#hapticpodsrejected
      - alert: HapticSlowReconciliation
        expr: histogram_quantile(0.99, sum by (namespace, le) (rate(haptic_reconciliation_duration_seconds_bucket[10m]))) > 2.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The 99th percentile of the time to apply a change to HAProxy is above 2.5 s.
          runbook: docs/operations/runbooks.md#hapticslowreconciliation
      - alert: HapticEventsLost
        expr: sum by (namespace) (increase(haptic_events_dropped_critical_total[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: The controller dropped critical events because a queue was full, and reinitialized.
          runbook: docs/operations/runbooks.md#hapticeventslost
      - alert: HapticReinitializationFails
        expr: sum by (namespace) (increase(haptic_controller_reinitializations_total{result="failed"}[15m])) > 2
        labels: {severity: warning}
        annotations:
          summary: A controller is repeatedly failing to activate a configuration.
          runbook: docs/operations/runbooks.md#hapticreinitializationfails
      - alert: HapticPluginFails
        expr: sum by (namespace, plugin, reason) (increase(haptic_plugin_failures_total[10m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Plugin {{ $labels.plugin }} is failing ({{ $labels.reason }}).
          runbook: docs/operations/runbooks.md#hapticpluginfails
      - alert: HapticAdmissionFails
        expr: sum by (namespace, gvk) (increase(haptic_webhook_requests_total{result="error"}[10m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The admission webhook is failing to review {{ $labels.gvk }} requests.
          runbook: docs/operations/runbooks.md#hapticadmissionfails
      - alert: HapticCertificateExpires
        expr: min by (namespace, certificate) (haptic_certificate_expiry_timestamp_seconds) - time() < 7 * 86400
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: Certificate {{ $labels.certificate }} expires within a week and has not been renewed.
          runbook: docs/operations/runbooks.md#hapticcertificateexpires
  - name: haptic-agent
    rules:
      - alert: HapticHAProxyDown
        expr: haptic_agent_haproxy_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: HAProxy is not running in one of the HAProxy pods.
          runbook: docs/operations/runbooks.md#haptichaproxydown
      - alert: HapticReloadsFail
        expr: sum by (namespace, pod, instance) (increase(haptic_agent_reloads_total{result="refused"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: An HAProxy reload failed, and the agent rolled back to the previous configuration.
          runbook: docs/operations/runbooks.md#hapticreloadsfail
      - alert: HapticReloadsOften
        expr: sum by (namespace, pod, instance) (increase(haptic_agent_reloads_total{result="loaded"}[10m])) > 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: HAProxy is reloading more than six times per minute.
          runbook: docs/operations/runbooks.md#hapticreloadsoften
      - alert: HapticAgentInvariant
        expr: sum by (namespace, pod, instance, name) (increase(haptic_agent_invariant_violations_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "The agent detected a violation of an internal invariant: {{ $labels.name }}."
          runbook: docs/operations/runbooks.md#hapticagentinvariant
      # The gauge alone is also 0 while no route has a check.
      - alert: HapticRequestHostDown
        expr: haptic_request_host_up == 0 and increase(haptic_request_host_restarts_total[5m]) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The request host of pod {{ $labels.pod }} is not running, so routes with a check respond with 503.
          runbook: docs/operations/runbooks.md#hapticrequesthostdown
      - alert: HapticRequestHostRestarts
        expr: sum by (namespace, pod, instance) (increase(haptic_request_host_restarts_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: The request host of pod {{ $labels.pod }} exited or hung, and the agent restarted it.
          runbook: docs/operations/runbooks.md#hapticrequesthostrestarts
      - alert: HapticRateLimitsNotShared
        expr: sum by (namespace) (rate(haptic_rate_limit_fallbacks_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: HAProxy pods apply shared rate limits on their own, because the store is missing or does not respond.
          runbook: docs/operations/runbooks.md#hapticratelimitsnotshared
      - alert: HapticStoreDown
        expr: sum by (namespace) (rate(haptic_store_connection_failures_total[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: HAProxy pods cannot connect to the store of sessions, rate limits and plugin state.
          runbook: docs/operations/runbooks.md#hapticstoredown
      # HAProxy's own exporter cannot respond at the limit, so these metrics come from the agent.
      - alert: HapticConnectionsNearLimit
        expr: haptic_agent_haproxy_connections > 0.9 * haptic_agent_haproxy_max_connections
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Pod {{ $labels.pod }} has more than 90 % of its maximum number of connections.
          runbook: docs/operations/runbooks.md#hapticconnectionsnearlimit
  # In this group, `namespace` is that of a route.
  - name: haptic-traffic
    rules:
      # The ratio is that of the worst pod, because one pod can fail while the others work.
      - alert: HapticRequestChecksFail
        expr: >-
          max by (namespace, check) (
            sum by (namespace, check, instance) (rate(haptic_request_checks_total{outcome!~"continue|respond"}[5m]))
            / sum by (namespace, check, instance) (rate(haptic_request_checks_total[5m]))
          ) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The check {{ $labels.check }} in namespace {{ $labels.namespace }} fails for more than 5 % of a pod's requests.
          runbook: docs/operations/runbooks.md#hapticrequestchecksfail
      # Cached keys keep the ratio low during an outage, although every new login fails.
      - alert: HapticIdentityProviderUnavailable
        expr: sum by (namespace, check) (rate(haptic_request_checks_total{check=~"jwt|oidc",outcome=~"failed|timeout"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The check {{ $labels.check }} in namespace {{ $labels.namespace }} gets no usable response from its identity provider.
          runbook: docs/operations/runbooks.md#hapticidentityproviderunavailable
      - alert: HapticServerErrors
        expr: >-
          (sum by (namespace, ingress, service) (rate(haptic_http_requests_total{code="5xx"}[5m])) > 0.1)
          / sum by (namespace, ingress, service) (rate(haptic_http_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: More than 5 % of the requests for {{ $labels.namespace }} {{ $labels.ingress }} (Service {{ $labels.service }}) get a 5xx response.
          runbook: docs/operations/runbooks.md#hapticservererrors
      - alert: HapticDependencyFails
        expr: sum by (namespace, ingress, service, reason) (rate(haptic_http_responses_total{reason=~"auth_unavailable|check_unavailable"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Requests for {{ $labels.namespace }} {{ $labels.ingress }} (Service {{ $labels.service }}) fail with {{ $labels.reason }}.
          runbook: docs/operations/runbooks.md#hapticdependencyfails
      - alert: HapticRouteClosed
        expr: max by (namespace, kind, name) (haptic_closed_routes) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Routes of {{ $labels.kind }} {{ $labels.namespace }} {{ $labels.name }} respond with 403, because their access control cannot be enforced.
          runbook: docs/operations/runbooks.md#hapticrouteclosed
      - alert: HapticServedCertificateExpires
        expr: (min by (namespace, secret, file) (haptic_tls_certificate_expiry_timestamp_seconds) - time() < 7 * 86400) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The certificate {{ $labels.file }} of Secret {{ $labels.namespace }} {{ $labels.secret }} expires within a week.
          runbook: docs/operations/runbooks.md#hapticservedcertificateexpires
      - alert: HapticServedCertificateExpired
        expr: min by (namespace, secret, file) (haptic_tls_certificate_expiry_timestamp_seconds) - time() <= 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The certificate {{ $labels.file }} of Secret {{ $labels.namespace }} {{ $labels.secret }} has expired.
          runbook: docs/operations/runbooks.md#hapticservedcertificateexpired
