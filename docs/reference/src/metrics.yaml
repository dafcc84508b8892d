# The content of docs/reference/metrics.md. A test compares each `type`, `labels` and `help` with a scrape, and a `note` is
# appended to the help text. The cluster tests compare the labels of the families that have no sample without a cluster or a
# failure. The tests of request checks compare the types and labels of the request host's metrics.
- text: |
    [Observability](../operations/observability.md#metrics) explains how to scrape and aggregate these metrics.

    ## Metrics of the controller

    ### Reconciliations and renders
  metrics:
    - name: haptic_reconciliation_total
      type: counter
      help: Reconciliations that reached every pod.
    - name: haptic_reconciliation_duration_seconds
      type: histogram
      help: Time from a change until the pods acknowledge it.
    - name: haptic_reconciliation_errors_total
      type: counter
      labels: [phase]
      help: Failed reconciliations, by phase.
      note: The phases are `render`, `auxiliary`, `semantic` and `external`.
    - name: haptic_reconciliation_queue_wait_seconds
      type: histogram
      help: Time from a change to the start of its render, including debouncing and waiting for the previous render.
    - name: haptic_render_total
      type: counter
      labels: [cache_state]
      help: Renders, by cache state.
      note: "`cold` reuses nothing, `warm` reuses some units, and `replay` reuses all of them."
    - name: haptic_render_duration_seconds
      type: histogram
      help: Duration of a render.
    - name: haptic_render_units_total
      type: counter
      labels: [state]
      help: Units per render that were reused from the cache or rendered again.
      note: The states are `kept` and `rendered`.
    - name: haptic_render_profiles
      type: gauge
      help: Profiles in the latest render.
    - name: haptic_render_output_files
      type: gauge
      help: Files in the latest render.
    - name: haptic_render_output_bytes
      type: gauge
      help: Total size in bytes of the files in the latest render.
    - name: haptic_renders_in_flight
      type: gauge
      help: Renders in progress (0 or 1).
    - name: haptic_findings
      type: gauge
      labels: [code]
      help: Findings of the latest render, by code.
      note: The label is one of the [general codes](findings.md#general-codes).
    - name: haptic_rule_violations
      type: gauge
      labels: [rule, namespace, outcome]
      help: Violations of validators' rules in the latest render, by rule, namespace and outcome.
      note: The outcome is `skipped` or `audited`, or `tolerated` while an upgrade from 0.6.0 lacks its exceptions.
    - name: haptic_rejected_watched_inputs
      type: gauge
      help: Objects that are fully or partly excluded from the latest render.
- text: |
    ### Routes and their certificates

    Only the leader has these series. They describe the render that the status page lists.
  metrics:
    - name: haptic_closed_routes
      type: gauge
      labels: [kind, name, namespace]
      help: Routes that respond with 403 because their access control cannot be enforced, by object.
      note: An object has a series only while a finding closes its routes. Beyond 100 objects of a namespace, `kind` and `name` are empty.
    - name: haptic_tls_certificate_expiry_timestamp_seconds
      type: gauge
      labels: [file, namespace, secret]
      help: Expiry time of each certificate that HAProxy presents, in seconds since the Unix epoch.
      note: >-
        It includes the default certificate and client certificates for backends, but not intermediate CAs. For a file of your own,
        `namespace` and `secret` are empty unless you name it `NAMESPACE_SECRET.pem`.
- text: |
    ### Deployments and HAProxy pods
  metrics:
    - name: haptic_deployment_total
      type: counter
      help: Deployments for which every pod has reported a result.
      note: Includes retries.
    - name: haptic_deployment_duration_seconds
      type: histogram
      help: Time to diff and apply on the slowest pod of a deployment.
    - name: haptic_deployment_errors_total
      type: counter
      labels: [pod]
      help: Failed applies, by pod.
    - name: haptic_deployment_consecutive_failures
      type: gauge
      help: Highest number of consecutive failed applies on any pod; 0 on followers.
    - name: haptic_deploy_apply_total
      type: counter
      labels: [mode, pod]
      help: Applies, by pod and mode.
      note: The modes are `noop`, `file_only`, `runtime`, `reload`, `scheduled` and `rejected`.
    - name: haptic_haproxy_reloads_total
      type: counter
      labels: [reason]
      help: Reloads caused by deployments, by first reason.
      note: The label is the class of that reason, such as `profile_added`, or `note` if none was given.
    - name: haptic_haproxy_fleet_size
      type: gauge
      help: HAProxy pods that the controller deploys to.
    - name: haptic_haproxy_fleet_converged
      type: gauge
      help: HAProxy pods that run the latest render; 0 on followers.
    - name: haptic_last_full_sync_timestamp_seconds
      type: gauge
      help: Unix time at which all pods were last seen running the latest render.
      note: 0 means never.
    - name: haptic_haproxy_checks_total
      type: counter
      labels: [verdict]
      help: Render gate checks, by verdict.
      note: The verdicts of `haproxy -c` are `passed`, `refused`, `unknown` and `unfinished`. A [scoped check](../operations/validation.md#scoped-check) counts only if it rejects the render.
    - name: haptic_haproxy_check_duration_seconds
      type: histogram
      help: Duration of a render gate check across all HAProxy versions in the fleet.
      note: It covers the checks that `haptic_haproxy_checks_total` counts.
    - name: haptic_haproxy_pods
      type: gauge
      labels: [state]
      help: HAProxy pods by discovery state.
      note: The states are `admitted`, `silent` and `rejected`.
    - name: haptic_haproxy_pods_rejected_total
      type: counter
      labels: [reason]
      help: HAProxy pods rejected by discovery, by reason.
      note: The reasons are `haproxy_version` and `api_version`. These pods receive no configuration.
- text: |
    ### Configuration and watched resources
  metrics:
    - name: haptic_config_validation_total
      type: counter
      labels: [result]
      help: Configuration candidates validated, by result.
      note: The results are `accepted` and `rejected`. In a cluster, an accepted configuration counts as an iteration instead.
    - name: haptic_config_rejected_total
      type: counter
      labels: [reason]
      help: Rejected configuration candidates, by the reason of the Accepted condition.
    - name: haptic_http_fetches_total
      type: counter
      labels: [result]
      help: Background fetches of the URLs that templates read, by result.
      note: The results are `accepted`, `unchanged`, `rejected` and `failed`.
    - name: haptic_http_urls
      type: gauge
      labels: [state]
      help: URLs that templates read, by state.
      note: The states are `current`, `stale` (the last good content is active) and `missing`.
    - name: haptic_config_validated
      type: gauge
      labels: [reason, status]
      help: Status and reason of the configuration's Accepted condition; always 1.
      note: Each replica reports its own view.
    - name: haptic_retained_config_active
      type: gauge
      help: Whether this replica deployed the retained configuration to a pod and still cannot render.
      note: See [Retained configuration](../operations/recovery.md#retained-configuration).
    - name: haptic_controller_reinitializations_total
      type: counter
      labels: [result]
      help: Attempts to build an iteration, including the first, by result.
      note: The results are `served`, `failed`, and `given_up` if a newer configuration replaced the attempt.
    - name: haptic_resource_count
      type: gauge
      labels: [type]
      help: Number of objects per watched resource.
      note: "`type` is the name in `watchedResources`."
    - name: haptic_resource_bytes
      type: gauge
      labels: [type]
      help: Memory used by the objects of each watched resource.
      note: "Excludes shared field names, allocator overhead, and the up to 256 cached objects of `store: on-demand`."
- text: |
    ### Leader election
  metrics:
    - name: haptic_leader_election_is_leader
      type: gauge
      help: Whether this replica is the leader.
    - name: haptic_leader_election_epoch
      type: gauge
      help: Fencing epoch of this replica's last term.
    - name: haptic_leader_election_transitions_total
      type: counter
      help: Number of times this replica became the leader.
    - name: haptic_leader_election_time_as_leader_seconds_total
      type: counter
      help: Total time this replica has been the leader.
- text: |
    ### Plugins

    A series appears when its event first occurs.
  metrics:
    - name: haptic_plugin_calls_total
      type: counter
      labels: [contract, plugin, verdict]
      help: Plugin calls by verdict.
    - name: haptic_plugin_failures_total
      type: counter
      labels: [contract, plugin, reason]
      help: Failed plugin calls by reason.
      note: A call fails when it exceeds a limit or violates the contract.
    - name: haptic_plugin_loads_total
      type: counter
      labels: [module, plugin]
      help: Plugin loads by origin of the compiled module.
    - name: haptic_plugin_load_failures_total
      type: counter
      labels: [plugin, reason]
      help: Failed plugin loads by reason.
    - name: haptic_plugin_notes_dropped_total
      type: counter
      labels: [plugin]
      help: Plugin log messages dropped by rate limiting.
    - name: haptic_plugin_call_duration_seconds
      type: histogram
      labels: [contract, plugin]
      help: Duration of a plugin call, from instantiation to the validated result.
    - name: haptic_plugin_memory_peak_bytes
      type: gauge
      labels: [plugin]
      help: Peak memory of a single plugin instance.
    - name: haptic_plugin_load_seconds
      type: gauge
      labels: [plugin]
      help: Duration of the latest plugin load, including the trial call.
    - name: haptic_plugin_compile_seconds
      type: gauge
      labels: [plugin]
      help: Time that the latest plugin load spent compiling or reading the cache.
- text: |
    ### Admission webhook

    These metrics exist only if the webhook is enabled.
  metrics:
    - name: haptic_webhook_requests_total
      type: counter
      labels: [gvk, result]
      help: Admission requests by kind and result.
      note: The results are `allowed`, `denied`, `error` (no decision), `unregistered` and `malformed`.
    - name: haptic_webhook_validation_total
      type: counter
      labels: [gvk, result]
      help: Validated writes by kind and result.
      note: The results are `allowed`, `denied` and `error`.
    - name: haptic_webhook_request_duration_seconds
      type: histogram
      help: Time from an admission request to its response.
    - name: haptic_admission_render_slot_wait_seconds
      type: histogram
      help: Time that writes spent in the admission queue.
    - name: haptic_admission_check_duration_seconds
      type: histogram
      help: Duration of `haproxy -c` checks for admission.
      note: One check covers a batch of writes. A batch that is split needs several.
    - name: haptic_admission_queue_depth
      type: gauge
      help: Writes waiting in the admission queue.
- text: |
    ### Event bus and traces
  metrics:
    - name: haptic_component_mailbox_depth
      type: gauge
      labels: [component]
      help: Events queued for a component.
    - name: haptic_event_subscribers
      type: gauge
      help: Components subscribed to the event bus.
    - name: haptic_events_published_total
      type: counter
      labels: [event]
      help: Events published, by kind.
    - name: haptic_events_dropped_critical_total
      type: counter
      help: Events that did not fit into a full mailbox; each one stops its iteration.
    - name: haptic_events_observer_dropped_total
      type: counter
      help: Events that an observer such as logging or metrics missed because it fell behind.
      note: The trace exporter is also an observer.
    - name: haptic_trace_spans_total
      type: counter
      labels: [result]
      help: Trace spans, by export result.
      note: The results are `sent`, `failed` (the receiver did not accept them) and `dropped` (the queue was full).
    - name: haptic_limit
      type: gauge
      labels: [name]
      help: Capacities of the controller's internal queues and buffers.
      note: The names are `mailbox_events`, `observer_events`, `history_events` and `deployment_results`.
- text: |
    ### Process

    The agent exports these metrics too.
  metrics:
    - name: haptic_build_info
      type: gauge
      labels: [version]
      help: Build information, with a constant value of 1.
    - name: process_cpu_seconds_total
      type: counter
      help: Total user and system CPU time in seconds.
    - name: process_resident_memory_bytes
      type: gauge
      help: Resident memory size in bytes.
    - name: process_virtual_memory_bytes
      type: gauge
      help: Virtual memory size in bytes.
    - name: process_threads
      type: gauge
      help: Number of OS threads.
    - name: process_open_fds
      type: gauge
      help: Open file descriptors.
    - name: process_max_fds
      type: gauge
      help: Maximum number of open file descriptors.
    - name: process_start_time_seconds
      type: gauge
      help: Start time of the process in seconds since the Unix epoch.
- text: |
    ## Metrics of certificates

    The controller exports these metrics if it [issues certificates](../operations/certificates.md#built-in-issuer).
  metrics:
    - name: haptic_certificate_expiry_timestamp_seconds
      type: gauge
      labels: [certificate]
      help: Expiry time of the certificate in the Secret, in seconds since the Unix epoch.
    - name: haptic_certificate_renewals_total
      type: counter
      labels: [certificate, result]
      help: "Certificate renewals by this replica, by result: issued, overtaken by another replica, or failed."
      note: The label values are `issued`, `overtaken` and `failed`.
- text: |
    ## Metrics of the agent
  metrics:
    - name: haptic_agent_apply_total
      type: counter
      labels: [mode]
      help: Applies processed, by mode.
    - name: haptic_agent_apply_rejected_total
      type: counter
      labels: [stage]
      help: Applies rejected, by stage.
      note: The stages are `shape` (invalid or over a limit), `fence` (another epoch, plan or worker), `content` (files are missing), `bind` (an address is in use), `load` (HAProxy rejected the file set) and `agent`.
    - name: haptic_agent_apply_step_seconds
      type: histogram
      labels: [step]
      help: Duration of each step of an apply.
      note: The steps are `stage`, `write`, `ops` and `reload`. A skipped step is not counted.
    - name: haptic_agent_apply_body_bytes
      type: histogram
      help: Size of the file content uploaded per apply.
    - name: haptic_agent_apply_ops
      type: histogram
      help: Runtime operations requested per apply.
    - name: haptic_agent_runtime_ops_total
      type: counter
      labels: [op]
      help: Runtime operations that HAProxy accepted.
      note: "`op` is the operation, such as `server_add`."
    - name: haptic_agent_op_errors_total
      type: counter
      labels: [kind]
      help: Failed batches of runtime operations, by kind of error.
      note: The kinds are `refused`, `timeout`, `socket`, `other_worker`, `unframed`, `unsafe_token`, `file` and `too_long`. Each failure causes a reload.
    - name: haptic_agent_reloads_total
      type: counter
      labels: [result]
      help: HAProxy reloads, by result.
      note: The results are `loaded` and `refused`.
    - name: haptic_agent_starts_total
      type: counter
      labels: [result]
      help: HAProxy starts, by result.
    - name: haptic_agent_rollbacks_total
      type: counter
      help: Rollbacks to the previous file set after a failed apply.
      note: An apply fails, for example, when HAProxy rejects its file set.
    - name: haptic_agent_invariant_violations_total
      type: counter
      labels: [name]
      help: Violations of the agent's invariants, by name.
      note: The names are `disk_is_the_record` (another process changed the file set), `worker_is_ours` (another process reloaded HAProxy) and `worker_state_is_known` (every recovery attempt failed).
    - name: haptic_agent_deferred_deletes_total
      type: counter
      labels: [outcome]
      help: Deferred server and backend deletions, by outcome.
      note: The outcomes are `gone`, and `stuck` if it remains until the next reload.
    - name: haptic_agent_pending_deletes
      type: gauge
      help: Servers and backends waiting to be deleted.
    - name: haptic_agent_reload_pending
      type: gauge
      help: Whether a reload is scheduled.
    - name: haptic_agent_haproxy_up
      type: gauge
      help: Whether an HAProxy worker is running.
    - name: haptic_agent_haproxy_connections
      type: gauge
      help: Connections of the worker.
    - name: haptic_agent_haproxy_max_connections
      type: gauge
      help: The worker's maxconn.
    - name: haptic_agent_epoch
      type: gauge
      help: Highest leader epoch accepted.
    - name: haptic_agent_queue_depth
      type: gauge
      help: Requests waiting in the agent's queue.
    - name: haptic_agent_files
      type: gauge
      help: Number of files in the latest file set.
      note: Counts only file sets applied since the agent started.
    - name: haptic_agent_file_bytes
      type: gauge
      help: Total size of the latest file set.
    - name: haptic_agent_limit
      type: gauge
      labels: [name]
      help: Built-in limits of the agent.
      note: The names are `queue_requests`, `connections`, `body_bytes`, `plan_bytes`, `files`, `ops` and `metric_routes`.
    - name: haptic_agent_old_workers
      type: gauge
      help: HAProxy workers that finish their connections after a reload.
    - name: haptic_agent_old_workers_stopped_total
      type: counter
      labels: [reason]
      help: Old workers that the agent stopped early, by the limit that they exceeded.
      note: The reasons are `memory` and `count`. See [Sizing](../operations/sizing.md#old-workers).
    - name: haptic_request_host_up
      type: gauge
      help: Whether the request host is running, which it does only while there are checks.
      note: While it runs, the agent also serves [its metrics](#metrics-of-the-request-host).
    - name: haptic_request_host_restarts_total
      type: counter
      help: Restarts of the request host after it exited or hung.
    - name: haptic_agent_log_lines_dropped_total
      type: counter
      labels: [reason]
      help: Log lines lost, by reason.
      note: The reasons are `stdout` and `stderr` (the agent's log reader is too slow), `haproxy` (HAProxy could not write to its pipe) and `truncated` (it wrote part of a line).
    - name: haptic_http_requests_total
      type: counter
      labels: [code, ingress, namespace, service]
      help: HTTP requests, by route and status class.
      note: The codes are `1xx` to `5xx`, and `none` if there was no response. See [Traffic metrics](../operations/observability.md#traffic-metrics).
    - name: haptic_http_responses_total
      type: counter
      labels: [ingress, namespace, reason, service, status]
      help: HTTP responses, by route, status and reason.
      note: The reason is `backend`, or [one of haptic's](reasons.md).
    - name: haptic_http_request_duration_seconds
      type: histogram
      labels: [ingress, namespace, service]
      help: Duration of HTTP requests, by route.
      note: Upgraded connections, such as WebSockets, are excluded.
    - name: haptic_request_spans_total
      type: counter
      labels: [result]
      help: Spans of sampled requests, by export result.
      note: The results are `sent`, `failed` (the receiver did not accept them) and `dropped` (the queue was full). See [Request traces](../operations/observability.md#request-traces).
- text: |
    ## Metrics of the request host

    The agent serves these with its own. The chart has [alerts](../operations/runbooks.md#traffic) and dashboard panels for them.
    `check` is `jwt`, `oidc`, `rate-limit` or the plugin's name. For the outcome `missing`, it is `unknown`.
  needs_request_host: true
  metrics:
    - name: haptic_request_checks_total
      type: counter
      labels: [check, namespace, outcome]
      note: "Checks by outcome: `continue`, `respond`, or a failure."
    - name: haptic_request_check_duration_seconds
      type: histogram
      labels: [check, namespace]
      note: A check's time, including its time in the queue.
    - name: haptic_request_plugin_instances
      type: gauge
      note: Plugin instances.
    - name: haptic_request_plugin_memory_bytes
      type: gauge
      note: Memory of the plugin instances, with 256 KiB added for each.
    - name: haptic_request_plugin_events_total
      type: counter
      labels: [check, event, label, namespace]
      note: The [counters of plugins](../plugins/requests.md#counters-and-log-fields).
    - name: haptic_request_host_sandboxed
      type: gauge
      note: 1 if the whole sandbox applies.
    - name: haptic_rate_limit_store_up
      type: gauge
      note: 1 while the pod uses the [store of shared rate limits](../routing/rate-limits.md#when-the-store-is-down).
    - name: haptic_store_connection_failures_total
      type: counter
      note: Failed connections to the store of shared rate limits, which also holds sessions and plugin state.
    - name: haptic_rate_limit_fallbacks_total
      type: counter
      note: Requests that the pod decided without the store.
