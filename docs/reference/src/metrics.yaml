# The layout of docs/reference/metrics.md. Types, labels and help texts come from the binary, and a `note` is appended to
# the help text. A family that has no sample without a cluster or a failure lists its `labels` here. The cluster tests
# compare those with the samples that they produce.
- text: |
    [Observability](../operations/observability.md#metrics) explains how to scrape and aggregate these metrics.

    ## Metrics of the controller

    ### Reconciliations and renders
  metrics:
    - name: haptic_reconciliation_total
    - name: haptic_reconciliation_duration_seconds
    - name: haptic_reconciliation_errors_total
      note: The phases are `render`, `auxiliary`, `semantic` and `external`.
    - name: haptic_reconciliation_queue_wait_seconds
    - name: haptic_render_total
      note: "`cold` reuses nothing, `warm` reuses some units, and `replay` reuses all of them."
    - name: haptic_render_duration_seconds
    - name: haptic_render_units_total
      note: The states are `kept` and `rendered`.
    - name: haptic_render_profiles
    - name: haptic_render_output_files
    - name: haptic_render_output_bytes
    - name: haptic_renders_in_flight
    - name: haptic_findings
      note: The label is one of the [general codes](findings.md#general-codes).
    - name: haptic_rejected_watched_inputs
- text: |
    ### Deployments and HAProxy pods
  metrics:
    - name: haptic_deployment_total
      note: Includes retries.
    - name: haptic_deployment_duration_seconds
    - name: haptic_deployment_errors_total
      labels: [pod]
    - name: haptic_deployment_consecutive_failures
    - name: haptic_deploy_apply_total
      note: The modes are `noop`, `file_only`, `runtime`, `reload`, `scheduled` and `rejected`.
    - name: haptic_haproxy_reloads_total
      note: The label is the class of that reason, such as `profile_added`, or `note` if none was given.
    - name: haptic_haproxy_fleet_size
    - name: haptic_haproxy_fleet_converged
    - name: haptic_last_full_sync_timestamp_seconds
      note: 0 means never.
    - name: haptic_haproxy_checks_total
      note: The verdicts of `haproxy -c` are `passed`, `refused`, `unknown` and `unfinished`. A [scoped check](../operations/recovery.md#the-render-gate-with-a-large-configuration) counts only if it rejects the render.
    - name: haptic_haproxy_check_duration_seconds
      note: It covers the checks that `haptic_haproxy_checks_total` counts.
    - name: haptic_haproxy_pods
      note: The states are `admitted`, `silent` and `rejected`.
    - name: haptic_haproxy_pods_rejected_total
      note: The reasons are `haproxy_version` and `api_version`. These pods receive no configuration.
- text: |
    ### Configuration and watched resources
  metrics:
    - name: haptic_config_validation_total
      note: The results are `accepted` and `rejected`. In a cluster, an accepted configuration counts as an iteration instead.
    - name: haptic_config_rejected_total
    - name: haptic_http_fetches_total
      note: The results are `accepted`, `unchanged`, `rejected` and `failed`.
    - name: haptic_http_urls
      note: The states are `current`, `stale` (the last good content is active) and `missing`.
    - name: haptic_config_validated
      note: Each replica reports its own view.
    - name: haptic_retained_config_active
      note: See [Retained configuration](../operations/retained-configuration.md).
    - name: haptic_controller_reinitializations_total
      note: The results are `served`, `failed`, and `given_up` if a newer configuration replaced the attempt.
    - name: haptic_resource_count
      labels: [type]
      note: "`type` is the name in `watchedResources`."
    - name: haptic_resource_bytes
      labels: [type]
      note: "Excludes shared field names, allocator overhead, and the up to 256 cached objects of `store: on-demand`."
- text: |
    ### Leader election
  metrics:
    - name: haptic_leader_election_is_leader
    - name: haptic_leader_election_epoch
    - name: haptic_leader_election_transitions_total
    - name: haptic_leader_election_time_as_leader_seconds_total
- text: |
    ### Plugins

    A series appears when its event first occurs.
  metrics:
    - name: haptic_plugin_calls_total
    - name: haptic_plugin_failures_total
      labels: [plugin, contract, reason]
      note: A call fails when it exceeds a limit or violates the contract.
    - name: haptic_plugin_loads_total
    - name: haptic_plugin_load_failures_total
      labels: [plugin, reason]
    - name: haptic_plugin_notes_dropped_total
      labels: [plugin]
    - name: haptic_plugin_call_duration_seconds
    - name: haptic_plugin_memory_peak_bytes
    - name: haptic_plugin_load_seconds
    - name: haptic_plugin_compile_seconds
- text: |
    ### Admission webhook

    These metrics exist only if the webhook is enabled.
  metrics:
    - name: haptic_webhook_requests_total
      labels: [gvk, result]
      note: The results are `allowed`, `denied`, `error` (no decision), `unregistered` and `malformed`.
    - name: haptic_webhook_validation_total
      labels: [gvk, result]
      note: The results are `allowed`, `denied` and `error`.
    - name: haptic_webhook_request_duration_seconds
    - name: haptic_admission_render_slot_wait_seconds
    - name: haptic_admission_check_duration_seconds
      note: One check covers a batch of writes. A batch that is split needs several.
    - name: haptic_admission_queue_depth
- text: |
    ### Event bus and traces
  metrics:
    - name: haptic_component_mailbox_depth
    - name: haptic_event_subscribers
    - name: haptic_events_published_total
    - name: haptic_events_dropped_critical_total
    - name: haptic_events_observer_dropped_total
      note: The trace exporter is also an observer.
    - name: haptic_trace_spans_total
      note: The results are `sent`, `failed` (the receiver did not accept them) and `dropped` (the queue was full).
    - name: haptic_limit
      note: The names are `mailbox_events`, `observer_events`, `history_events` and `deployment_results`.
- text: |
    ### Process

    The agent exports these metrics too.
  metrics:
    - name: haptic_build_info
    - name: process_cpu_seconds_total
    - name: process_resident_memory_bytes
    - name: process_virtual_memory_bytes
    - name: process_threads
    - name: process_open_fds
    - name: process_max_fds
    - name: process_start_time_seconds
- text: |
    ## Metrics of certificates

    The controller exports these metrics if it [issues certificates](../operations/certificates.md).
  metrics:
    - name: haptic_certificate_expiry_timestamp_seconds
      labels: [certificate]
    - name: haptic_certificate_renewals_total
      labels: [certificate, result]
      note: The label values are `issued`, `overtaken` and `failed`.
- text: |
    ## Metrics of the agent
  metrics:
    - name: haptic_agent_apply_total
    - name: haptic_agent_apply_rejected_total
      note: The stages are `shape` (invalid or over a limit), `fence` (another epoch, plan or worker), `content` (files are missing), `bind` (an address is in use), `load` (HAProxy rejected the file set) and `agent`.
    - name: haptic_agent_apply_step_seconds
      note: The steps are `stage`, `write`, `ops` and `reload`. A skipped step is not counted.
    - name: haptic_agent_apply_body_bytes
    - name: haptic_agent_apply_ops
    - name: haptic_agent_runtime_ops_total
      note: "`op` is the operation, such as `server_add`."
    - name: haptic_agent_op_errors_total
      note: The kinds are `refused`, `timeout`, `socket`, `other_worker`, `unframed`, `unsafe_token`, `file` and `too_long`. Each failure causes a reload.
    - name: haptic_agent_reloads_total
      note: The results are `loaded` and `refused`.
    - name: haptic_agent_starts_total
    - name: haptic_agent_rollbacks_total
      note: An apply fails, for example, when HAProxy rejects its file set.
    - name: haptic_agent_invariant_violations_total
      note: The names are `disk_is_the_record` (another process changed the file set), `worker_is_ours` (another process reloaded HAProxy) and `worker_state_is_known` (every recovery attempt failed).
    - name: haptic_agent_deferred_deletes_total
      note: The outcomes are `gone`, and `stuck` if it remains until the next reload.
    - name: haptic_agent_pending_deletes
    - name: haptic_agent_reload_pending
    - name: haptic_agent_haproxy_up
    - name: haptic_agent_haproxy_connections
    - name: haptic_agent_haproxy_max_connections
    - name: haptic_agent_epoch
    - name: haptic_agent_queue_depth
    - name: haptic_agent_files
      note: Counts only file sets applied since the agent started.
    - name: haptic_agent_file_bytes
    - name: haptic_agent_limit
      note: The names are `queue_requests`, `connections`, `body_bytes`, `plan_bytes`, `files`, `ops` and `metric_routes`.
    - name: haptic_agent_old_workers
    - name: haptic_agent_old_workers_stopped_total
      note: The reasons are `memory` and `count`. See [Sizing](../operations/sizing.md#old-workers).
    - name: haptic_request_host_up
      note: While it runs, the agent also serves [its metrics](../operations/request-host.md#metrics).
    - name: haptic_request_host_restarts_total
    - name: haptic_agent_log_lines_dropped_total
      note: The reasons are `stdout` and `stderr` (the agent's log reader is too slow), `haproxy` (HAProxy could not write to its pipe) and `truncated` (it wrote part of a line).
    - name: haptic_http_requests_total
      labels: [code, ingress, namespace, service]
      note: The codes are `1xx` to `5xx`, and `none` if there was no response. See [Traffic metrics](../operations/observability.md#traffic-metrics).
    - name: haptic_http_request_duration_seconds
      labels: [ingress, namespace, service]
      note: Upgraded connections, such as WebSockets, are excluded.
    - name: haptic_request_spans_total
      note: The results are `sent`, `failed` (the receiver did not accept them) and `dropped` (the queue was full). See [Request traces](../operations/observability.md#request-traces).
