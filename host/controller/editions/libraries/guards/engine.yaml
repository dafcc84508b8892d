# Keeps a request that `http-request allow` has taken past the engine from its backend, with an edited `routing` of 0.3.0.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: routing
spec:
  revision: '1'
  templateSnippets:
    routed/00-selected-target:
      template: |
        http-request set-var(req.has_target) int(1)
    routed/99-may-forward:
      template: |
        {% set has_pattern = "lower,map_beg(" ~ map_file("path-regex.map") ~ ")" %}
        # A rule such as `http-request allow` may have skipped the engine. Such a request reaches no backend.
        use_backend haptic-invalid if !{ var(req.has_target) -m found } { var(txn.backend) -m found } haptic_needs_lookup
        use_backend haptic-invalid if !{ var(req.has_target) -m found } { var(req.of_any_host) -m found } { var(txn.path),{{ has_pattern }} -m found }
        use_backend haptic-invalid if { var(txn.filters) -m found } !{ var(txn.decision) -m beg forward } !haptic_plain
