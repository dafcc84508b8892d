# Keeps a request that `http-request allow` has taken past the access control from its backend, in editions v1 and v2.
# These snippets define their own ACLs, because an override may replace any other snippet.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: routing
spec:
  revision: '1'
  templateSnippets:
    filters/79-may-forward:
      template: |
        http-request set-var(req.may_forward) int(1)
    frontend/49-may-forward:
      template: |
        {# Without the hook `routed`, an override of `frontend/50-routing` selects the backend before the guard could. #}
        {% if not find_templates("hook\\(\\s*.routed.\\s*\\)") %}
        {% include "routed/99-may-forward" %}
        {% endif %}
    routed/10-closed-routes-checked:
      template: |
        http-request set-var(req.has_target) int(1)
    routed/99-may-forward:
      template: |
        {% set is_closed = "map_str(" ~ map_file("closed-namespaces.map") ~ ")" %}
        {% set has_pattern = "lower,map_beg(" ~ map_file("path-regex.map") ~ ")" %}
        {# A copy of `_original-path` from 0.2.0 does nothing if the text of any ACL has this fetch. #}
        {% set fetch = "path" %}
        # A rule such as `http-request allow` may have skipped the patterns, the other readings of a path, or the closed paths.
        acl haptic_unsettled {{ fetch }} -m reg '[%;\\\x80-\xff]|/[/.]'
        acl haptic_unsettled var(txn.key),{{ has_pattern }} -m found
        acl haptic_unsettled var(txn.host),concat(,txn.path),{{ has_pattern }} -m found
        acl haptic_unsettled var(txn.wildcard),concat(,txn.path),{{ has_pattern }} -m found
        acl haptic_unsettled var(txn.backend),field(1,_),{{ is_closed }} -m found
        acl haptic_unsettled var(txn.route),field(2,/),{{ is_closed }} -m found
        use_backend haptic-invalid if !{ var(req.has_target) -m found } { var(txn.backend) -m found } haptic_unsettled
        # Or it may have skipped the filters. A policy that admits a request early unsets txn.filtered.
        acl haptic_may_forward var(req.may_forward) -m found
        acl haptic_may_forward var(req.native_direct) -m found
        acl haptic_may_forward var(txn.filters),param(plain) -m str any
        acl haptic_may_forward var(txn.filters),param(plain),strcmp(txn.scheme) eq 0
        use_backend haptic-invalid if { var(txn.filters) -m found } !haptic_may_forward !{ var(txn.admitted) -m found }
        use_backend haptic-invalid if { var(txn.filters) -m found } !haptic_may_forward { var(txn.filtered) -m found }
