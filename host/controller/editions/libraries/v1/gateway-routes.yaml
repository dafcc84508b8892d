# The part of the library `gateway` that renders routes, their backends and BackendTLSPolicies.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: gateway-routes
spec:
  revision: "1"
  templateSnippets:
    gateway-httproute:
      template: |
        {% set kind = "HTTPRoute" %}
        {% include "gateway-route" %}
    gateway-grpcroute:
      template: |
        {% set kind = "GRPCRoute" %}
        {% include "gateway-route" %}
    gateway-tlsroute:
      template: |
        {% set kind = "TLSRoute" %}
        {% include "gateway-route" %}
    gateway-tcproute:
      template: |
        {% set kind = "TCPRoute" %}
        {% include "gateway-route" %}
    # Renders the route `item`. A route reads the listeners that its parents emitted and never the Gateway itself.
    gateway-route:
      template: |
        {% set route = namespace(kind=kind, namespace=item.metadata.namespace, parents=[], attachments=[], unresolved=none,
            id=kind ~ "/" ~ item.metadata.namespace ~ "/" ~ item.metadata.name, dropped=[], limited=[], served=0) %}
        {% set spec = item.spec or {} %}
        {% include "gateway-route-parents" %}
        {% if route.parents %}
          {% if item.metadata.annotations or default_annotations %}
            {% include "_gateway-route-access" %}
          {% endif %}
          {% set route.limited = route.limited + collected("_closed-" ~ kind, route.namespace, item.metadata.name) %}
          {% set rules = spec.rules or [{}] %}
          {# Rules are compiled once for each distinct context. Without a listener, they are compiled only for the status. #}
          {% for context in route.attachments | selectattr("valid") | map(attribute="context") | unique | list or [none] %}
            {% set attachments = route.attachments | selectattr("valid") | selectattr("context", "eq", context) | list %}
            {% include "gateway-route-rules" %}
          {% endfor %}
          {% include "gateway-route-status" %}
        {% endif %}
    # Sets `route.closed` if the route has access control that cannot be enforced, and `route.access` to the operator's default.
    _gateway-route-access:
      template: |
        {% set annotations = item.metadata.annotations or {} %}
        {% set has_defaults = annotation_vocabularies is defined and default_annotations %}
        {% set exempt = (annotations | dig("haptic.rs/default-auth") or "") | lower == "false" %}
        {% set access = collected("default-access", "false" if exempt else "true") | first
            | default({"closed": default_annotations | map("regex_match", "list|auth|client-ca") | max}) if has_defaults else {} %}
        {# With `$host` in the URL, a client could otherwise choose the authentication server. #}
        {% if access | dig("needs_host") and (spec.hostnames or [".svc"]) | map("regex_match", "\\.(?:svc|pod)(?:\\.|$)|\\.local$") | max %}
          {% set access = {"closed": true} %}
        {% endif %}
        {# The operator must fix the default, so the route itself stays accepted. #}
        {% if access | dig("closed") and kind in ["HTTPRoute", "GRPCRoute"] and unenforced_access_control != "serve" %}
          {% set access = {"policy": {"addresses": [["deny", "all"]]}, "backends": []} %}
          {% set route.limited = route.limited + ["the route is closed, because haptic cannot enforce the access control in default_annotations on it"] %}
        {% endif %}
        {% set state = namespace(keys=[]) %}
        {% for key, value in annotations | items if value | string | trim and key not in hook("handled-annotations") | split | list %}
          {% set name = key | regex_search("^(?:haptic\\.rs|(?:nginx\\.)?ingress\\.kubernetes\\.io|haproxy\\.(?:org|com)|haproxy-ingress\\.github\\.io)/(.*)$") %}
          {% if name and (name | regex_match("^(?:allow|deny|white|black)-?list|^(?:basic-)?auth-(?:url|type|secret|tls-secret)$|^client-(?:ca|subject)|^oauth$")
              or name | closest_name(["allow-list", "deny-list", "auth-url", "basic-auth-secret"])
              or name | regex_match("snippet$|^config-") and value | regex_match("\\b(?:deny|reject|auth\\w*|(?:return|status)\\s+4\\d\\d)\\b")) %}
            {% set state.keys = state.keys + [key] %}
          {% elif name and name != "default-auth" %}
            {{ warn("annotation " ~ key ~ " has no effect on this " ~ kind, reason="IgnoredAnnotation", hint="use a filter of the route, or an Ingress") }}
          {% endif %}
        {% endfor %}
        {% set unenforced = state.keys | sort | list + (["the access control in default_annotations"]
            if access | dig("closed") or access | dig("policy") and kind not in ["HTTPRoute", "GRPCRoute"] else []) %}
        {% set route.closed = unenforced and unenforced_access_control != "serve" %}
        {% set route.access = access if access | dig("policy") and kind in ["HTTPRoute", "GRPCRoute"] else none %}
        {% if unenforced %}
          {% set problem = "haptic cannot enforce " ~ unenforced | join(", ") ~ " on this " ~ kind %}
          {% if route.closed %}
            {% set route.dropped = route.dropped + ["the route is closed, because " ~ problem
                ~ "; use an Ingress, or set extraContext.unenforced_access_control to serve"] %}
          {% else %}
            {{ warn("the route is open to everybody, because " ~ problem, reason="InvalidValue",
                hint="enforce access control in the application, or set extraContext.unenforced_access_control to close") }}
          {% endif %}
        {% endif %}
        {% if route.closed %}
          {% call on_failure() %}
            {{ map_entry("closed-namespaces.map", key=route.namespace, value="true", guard=true) }}
            {% for attachment in route.attachments %}
              {% for host in attachment.hosts %}
                {% set scope = host ~ "/" if host and host is not startingwith("*") else attachment.id ~ "|" %}
                {{ map_entry("closed-paths.map", key=(route.namespace ~ "|" ~ scope) | lower, value="true", guard=true) }}
              {% endfor %}
            {% endfor %}
          {% endcall %}
        {% endif %}
    # The backend of a route may be in another namespace, which routed/10-closed-paths would take for the owner.
    routed/10-closed-routes:
      template: |
        {% set owner, closed = "var(txn.route),field(2,/)", "lower,map_beg(" ~ map_file("closed-paths.map") ~ ")" %}
        acl haptic_closed_route {{ (owner ~ ",concat(|,txn.host,/)," ~ closed) | literal }} -m found
        acl haptic_closed_route {{ (owner ~ ",concat(|,txn.listener,|)," ~ closed) | literal }} -m found
        http-request deny deny_status 403 if { var(txn.listener) -m found } { {{ owner | literal }},map_str({{ map_file("closed-namespaces.map") }}) -m found } haptic_closed_route
    units/59-gateway-host-owners:
      template: |
        {% for name in ["httproutes", "grpcroutes", "tlsroutes"] if untrusted_tenants and resources[name] is defined %}
          {{ render_each("_gateway-host-claims", resources[name].list()) }}
        {% endfor %}
    # Claims a route's host names on each Gateway that admits its namespace.
    _gateway-host-claims:
      template: |
        {% from "gateway-permissions" import admits %}
        {% for ref in item | dig("spec", "parentRefs") or [] %}
          {% set parent_namespace = ref.namespace or item.metadata.namespace %}
          {% set parent = collected("gateway-listeners", ref.kind or "Gateway", parent_namespace, ref.name or "") | first %}
          {% for listener in (parent.listeners if parent else []) %}
            {% if (ref.sectionName or listener.name) == listener.name and admits(listener.namespaces, parent_namespace, item.metadata.namespace) %}
              {% for host in item.spec.hostnames or [listener.host or ""] %}
                {{ emit("gateway-route-hosts", key=[parent.gateway, host],
                    value={"namespace": item.metadata.namespace, "age": item.metadata.creationTimestamp | default("~") ~ item.metadata.namespace}) }}
              {% endfor %}
            {% endif %}
          {% endfor %}
        {% endfor %}
    # Removes the names that an older namespace has, itself or with a wildcard, from `found.hosts`.
    _gateway-owned-hosts:
      template: |
        {% for host in found.hosts %}
          {% set name, oldest = host or listener.host or "", namespace(claim=none) %}
          {% set labels = name.split(".") %}
          {% for index in range(labels | length) %}
            {% set claim = collected("gateway-route-hosts", parent.gateway, "*." ~ labels[index:] | join(".") if index else name) | first %}
            {% set oldest.claim = claim if claim and (not oldest.claim or claim.age < oldest.claim.age) else oldest.claim %}
          {% endfor %}
          {% if oldest.claim and oldest.claim.namespace != route.namespace %}
            {% set found.hosts = found.hosts | reject("eq", host) | list %}
            {{ warn("host " ~ (name or "*") ~ " is skipped, because the older namespace " ~ oldest.claim.namespace ~ " has that name", reason="RouteConflict",
                severity="error", hint="use another host; the setting untrusted_tenants gives each host to one namespace") }}
          {% endif %}
        {% endfor %}
    # Sets `route.parents` to the parents that haptic serves, and `route.attachments` to the listeners that admit the route.
    gateway-route-parents:
      template: |
        {% from "gateway-permissions" import admits, covers %}
        {% for ref in spec.parentRefs or [] if ref | dig("group") in [none, "gateway.networking.k8s.io"] %}
          {% set parent_namespace = ref.namespace or route.namespace %}
          {% set parent = collected("gateway-listeners", ref.kind or "Gateway", parent_namespace, ref.name or "") | first %}
          {% if not parent %}{% continue %}{% endif %}
          {% set entry = {"parentRef": dict({"group": "gateway.networking.k8s.io", "kind": "Gateway"}, **ref), "controllerName": gateway_controller} %}
          {{ status(item, {"parents": [dict(entry, conditions=[{"type": "Accepted", "status": "False", "reason": "UnsupportedValue"}])]}, when="failed") }}
          {% set found = namespace(step=0) %}
          {% for listener in parent.listeners if (ref.sectionName or listener.name) == listener.name and (ref.port or listener.port) == listener.port %}
            {% set found.step = [found.step, 1] | max %}
            {% if kind not in listener.kinds or not admits(listener.namespaces, parent_namespace, route.namespace) %}{% continue %}{% endif %}
            {% set found.step = [found.step, 2] | max %}
            {% set found.hosts = [] if spec.hostnames else [""] %}
            {% for host in (spec.hostnames or []) | unique if not listener.host or covers(listener.host, host) or covers(host, listener.host) %}
              {% if host | length > 253 or not host | regex_match("^(?:\\*\\.)?[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?$") %}
                {{ fail("the host name " ~ host ~ " is not a lower-case DNS name", hint="fix spec.hostnames") }}
              {% endif %}
              {% set found.hosts = found.hosts + [host] %}
            {% endfor %}
            {% if untrusted_tenants and kind != "TCPRoute" %}
              {% include "_gateway-owned-hosts" %}
            {% endif %}
            {% if not found.hosts %}{% continue %}{% endif %}
            {% set found.step = 3 %}
            {% if listener.id not in route.attachments | map(attribute="id") %}
              {# Only redirects depend on the listener's port. #}
              {% set default_port = (443 if listener.mode == "https" else 80) if "requestRedirect" in spec | tojson else none %}
              {% set protocol = {"HTTPRoute": "http", "GRPCRoute": "grpc"} | dig(kind) or ("terminated" if listener.mode == "terminate" else "tcp") %}
              {% set route.attachments = route.attachments + [{"id": listener.id, "hosts": found.hosts, "valid": listener.valid, "gateway": parent.gateway,
                  "context": {"protocol": protocol, "client": parent.client if protocol != "tcp" else "",
                      "default_port": default_port, "port": ":" ~ listener.port if default_port not in [none, listener.port] else none}}] %}
            {% endif %}
          {% endfor %}
          {% set route.parents = route.parents + [{"entry": entry, "problem": [
              ["NoMatchingParent", "no listener has this sectionName and port; fix spec.parentRefs"],
              ["NotAllowedByListeners", "no listener allows routes of this kind from this namespace; see its allowedRoutes"],
              ["NoMatchingListenerHostname", "no listener has a matching host name; fix spec.hostnames"], none][found.step]}] %}
        {% endfor %}
    # A rule with a filter that cannot be applied answers 500. If it were skipped, a wider rule would serve its requests unfiltered.
    gateway-route-rules:
      template: |
        {% from "routing-macros" import add_route, route_target %}
        {% from "gateway-backend-refs" import resolve_backend %}
        {% from "gateway-matches" import read_match %}
        {% set invalid_backend = {"HTTPRoute": "haptic-invalid", "GRPCRoute": "haptic-unavailable"} | dig(kind) or "none" %}
        {% for rule in rules %}
          {% set field = "spec.rules[" ~ loop.index0 ~ "]" %}
          {% set out = namespace(route=route, context=context, attachments=attachments, field=field, rule=rule,
              filters={}, retry="", error=none, closed=false, targets=[], backends=[]) %}
          {% if rule.timeouts or rule.retry is mapping or rule.sessionPersistence %}
            {% include "gateway-rule-settings" %}
          {% endif %}
          {% if rule.filters %}
            {% from "gateway-filters" import read_filters %}
            {{ read_filters(out, rule.filters) }}
          {% endif %}
          {% set shared = out.filters %}
          {% for ref in rule.backendRefs or [] %}
            {% set weight = ref.weight | default(1) %}
            {% set out.filters = shared %}
            {% if ref.filters %}
              {% from "gateway-filters" import read_filters %}
              {{ read_filters(out, ref.filters) }}
            {% endif %}
            {{ resolve_backend(out, ref, out.retry) }}
            {% if weight is not integer or not 0 <= weight <= 1000000 %}
              {% set out.error = "a weight must be a number from 0 to 1000000" %}
            {% elif weight and not out.error %}
              {% if route.access %}
                {{ route_target(out, out.backend or invalid_backend, route.id, dict(out.filters, guard=1), policy=route.access.policy) }}
                {% set out.backends = out.backends + route.access.backends %}
              {% else %}
                {{ route_target(out, out.backend or invalid_backend, route.id, out.filters) }}
              {% endif %}
              {% set out.targets = out.targets + [[weight, out.target]] %}
            {% endif %}
          {% endfor %}
          {# A map line that is too long would be dropped. #}
          {% if out.targets | map("last") | map("length") | sum > 12000 %}
            {% set out.error = "its backends and filters exceed 12,000 bytes; shorten the filters" %}
          {% endif %}
          {% if route.closed or out.closed %}
            {{ route_target(out, "haptic-closed" if kind in ["HTTPRoute", "GRPCRoute"] else invalid_backend, route.id) }}
            {% set out.targets = [[1, out.target]] %}
          {% elif out.error or not out.targets %}
            {{ route_target(out, invalid_backend, route.id, {} if out.error else shared) }}
            {% set out.targets = [[1, out.target]] %}
          {% endif %}
          {% if out.error %}
            {% set route.dropped = route.dropped + [field ~ ": " ~ out.error] %}
          {% endif %}
          {% for match in rule.matches or [{}] %}
            {% set result = namespace(error=none) %}
            {{ read_match(result, kind, match) }}
            {% if result.error %}
              {% set route.dropped = route.dropped + [field ~ ".matches[" ~ loop.index0 ~ "]: " ~ result.error] %}
              {% if route.closed %}
                {{ fail(route.dropped[-1], hint="fix the match; until then the namespace's routes for these hosts are closed") }}
              {% endif %}
            {% else %}
              {% set route.served = route.served + (0 if out.error or route.closed else 1) %}
              {% for attachment in attachments %}
                {{ add_route(attachment.id, attachment.hosts, result.match, out.targets, out.backends) }}
              {% endfor %}
            {% endif %}
          {% endfor %}
        {% endfor %}
    gateway-route-status:
      template: |
        {% from "gateway-conditions" import condition, flag %}
        {% set dropped = route.dropped | unique | join("; ") %}
        {% set limited = route.limited | unique | join("; ") %}
        {% set invalid = ["UnsupportedValue", dropped] if not route.served else none %}
        {% set partial = ["UnsupportedValue", ["Dropped Rule " ~ dropped if dropped, limited] | select | join("; ")]
            if route.served and (dropped or limited) else none %}
        {% if partial %}
          {{ warn(partial[1], reason="UnsupportedValue", severity="error" if dropped else "warning") }}
        {% endif %}
        {% for parent in route.parents %}
          {% set out = namespace(conditions=[]) %}
          {{ condition(out, "Accepted", parent.problem or invalid, parent.entry.parentRef.kind ~ " " ~ parent.entry.parentRef.name ~ ": " if parent.problem else "") }}
          {{ condition(out, "ResolvedRefs", route.unresolved, report=loop.first) }}
          {% if partial and not parent.problem %}
            {{ flag(out, "PartiallyInvalid", partial) }}
          {% endif %}
          {{ status(item, {"parents": [dict(parent.entry, conditions=out.conditions)]}) }}
        {% endfor %}
        {% for attachment in route.attachments if not invalid %}
          {{ emit("gateway-attached-routes", key=[attachment.id]) }}
        {% endfor %}
    # `read_match(out, kind, match)` sets `out.match` for `add_route`, or `out.error`.
    gateway-matches:
      template: |
        {# HAProxy matches with PCRE, so a pattern is limited to the syntax that PCRE shares with RE2. #}
        {% macro add_test(out, subject, name, type, value) %}
          {% if type == "RegularExpression" %}
            {% set error = value | regex_syntax_error or ("use ASCII, and no **, Unicode classes, class operators or flags other than i and s"
                if value | regex_replace("\\\\[^pPuUx<>]", "_") | regex_match("\\*\\*|[^ -~]|\\\\[pPuU<>]|\\\\x\\{|&&|~~|\\(\\?[-is]*[^-is:)P<]") else none) %}
            {% if error %}
              {% set out.error = "the pattern " ~ value ~ " is not valid: " ~ error %}
            {% endif %}
          {% elif type != "Exact" %}
            {% set out.error = "the match type " ~ type ~ " is not supported" %}
          {% endif %}
          {% set out.tests = out.tests + [[subject, name, "equals" if type == "Exact" else "matches", value | string]] %}
        {% endmacro %}

        {% macro read_grpc_method(out, method) %}
          {% if method | dig("type") == "RegularExpression" %}
            {% set service, name = method.service or "[^/]+", method.method or "[^/]+" %}
            {{ add_test(out, "path", "", method.type, "/(?:" ~ service | regex_replace("^\\^|\\$$", "") ~ ")/(?:" ~ name | regex_replace("^\\^|\\$$", "") ~ ")") }}
          {% elif not ((method.service or "") ~ "/" ~ (method.method or "")) | regex_match("^[A-Za-z0-9_.]*/[A-Za-z0-9_]*$") %}
            {% set out.error = "a gRPC service or method may contain only letters, digits, _ and ." %}
          {% elif method.service %}
            {% set out.path, out.exact = "/" ~ method.service ~ "/" ~ (method.method or ""), method.method | bool %}
          {% elif method.method %}
            {{ add_test(out, "path", "", "RegularExpression", "/[^/]+/" ~ method.method) }}
          {% endif %}
        {% endmacro %}

        {% macro read_match(out, kind, match) %}
          {% set out.tests, out.path, out.exact = [], "/", false %}
          {% set type, path = match | dig("path", "type") or "PathPrefix", match | dig("path", "value") or "/" %}
          {% if kind == "GRPCRoute" %}
            {{ read_grpc_method(out, match.method or {}) }}
          {% elif type not in ["Exact", "PathPrefix"] %}
            {{ add_test(out, "path", "", type, path) }}
          {% elif path | length > 1024 or not path | regex_match("^/(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|%[0-9A-Fa-f]{2})*$") %}
            {% set out.error = "a path must start with / and have at most 1024 URL path characters" %}
          {% else %}
            {% set out.path, out.exact = normalize_url_path(path) if normalize_paths else path, type == "Exact" %}
          {% endif %}
          {% set has_pattern = out.tests | length > 0 %}
          {% set method = match.method if kind == "HTTPRoute" else none %}
          {% if method %}
            {{ add_test(out, "method", "", "Exact", method) }}
          {% endif %}
          {# Of several entries with one name, only the first counts. #}
          {% set headers = (match.headers or []) | unique(attribute="name") | list %}
          {% set parameters = (match.queryParams or []) | unique(attribute="name", case_sensitive=true) | list %}
          {% for header in headers %}
            {{ add_test(out, "header", header.name | lower, header.type or "Exact", header.value) }}
          {% endfor %}
          {% for parameter in parameters %}
            {{ add_test(out, "query", parameter.name, parameter.type or "Exact", parameter.value) }}
          {% endfor %}
          {% set out.match = {"path": out.path, "exact": out.exact, "tests": out.tests,
              "order": [not has_pattern, not method, -(headers | length), -(parameters | length)]} %}
        {% endmacro %}
    # Reads the timeouts and retries of `rule`. A setting that HAProxy lacks is reported, and the rule is served without it.
    gateway-rule-settings:
      template: |
        {% set limits = namespace(milliseconds={}) %}
        {% for name, text in {"request": rule | dig("timeouts", "request"), "backend": rule | dig("timeouts", "backendRequest"),
            "backoff": rule | dig("retry", "backoff")} | items if text is not none %}
          {% if text is not string or not text | regex_match("^(?:[0-9]{1,5}(?:h|m|s|ms)){1,4}$") %}
            {% set out.error = text ~ " is not a duration; write one like 30s or 1m30s" %}
          {% else %}
            {% set limits.sum = 0 %}
            {% for part in text | regex_replace("([a-z]+)", " $1,") | split(",") | select %}
              {% set number, unit = part | split(" ") %}
              {% set limits.sum = limits.sum + number | int * {"h": 3600000, "m": 60000, "s": 1000, "ms": 1}[unit] %}
            {% endfor %}
            {% set limits.milliseconds = dict(limits.milliseconds, **{name: limits.sum}) %}
          {% endif %}
        {% endfor %}
        {% set timeouts = [limits.milliseconds | dig("request"), limits.milliseconds | dig("backend")] | reject("none") | list %}
        {% if timeouts %}
          {# Zero disables a timeout, which takes HAProxy's largest value. #}
          {% set out.filters = {"timeout": (timeouts | select | list + [2147483647]) | min} %}
        {% endif %}
        {% if rule.retry is mapping %}
          {% set attempts = rule.retry.attempts or 2 %}
          {% set codes = (rule.retry.codes or []) | unique | sort %}
          {% set unsupported = codes | reject("in", [401, 403, 404, 408, 425, 500, 501, 502, 503, 504]) | join(", ") %}
          {% set problem = "retry.backoff is not supported" if limits.milliseconds | dig("backoff")
              else "HAProxy cannot retry on the status " ~ unsupported if unsupported
              else "retry.attempts must be a number from 1 to 10" if attempts not in range(1, 11) %}
          {% if problem %}
            {% set route.limited = route.limited + [field ~ " is served without its retries: " ~ problem] %}
          {% else %}
            {% set out.retry = ([attempts] + (["response-timeout"] if limits.milliseconds | dig("backend") else []) + codes) | join(" ") %}
          {% endif %}
        {% endif %}
        {% if rule.sessionPersistence %}
          {% set route.limited = route.limited + [field ~ " is served without sessionPersistence, which is not supported"] %}
        {% endif %}
    # `read_filters(out, filters)` adds to `out.filters`, which has the form that `route_target` takes, or sets `out.error`.
    gateway-filters:
      template: |
        {% from "gateway-backend-refs" import resolve_backend %}
        {% set token = "^[A-Za-z0-9!#$%&'*+.^_`|~-]{1,256}$" %}

        {# Any sequence of edits reduces to names that are removed and headers that are then added. #}
        {% macro edit_headers(out, key, edits) %}
          {% set earlier = out.filters | dig(key) or {"remove": [], "add": []} %}
          {% set replacing = (edits | dig("set") or []) | unique(attribute="name") | list %}
          {% set adding = (edits | dig("add") or []) | unique(attribute="name") | list %}
          {% set removed = (edits | dig("remove") or []) | map("lower") | list + replacing | map(attribute="name") | map("lower") | list %}
          {% set headers = namespace(add=earlier.add | rejectattr("0", "in", removed) | list) %}
          {% for header in replacing if header.name | lower == "host" and key == "request_headers" %}
            {% set headers.host = header %}
          {% endfor %}
          {% set host = headers.host %}
          {% if host %}
            {{ rewrite(out, {"hostname": host.value}) }}
            {% set removed = removed | reject("eq", "host") | list %}
          {% endif %}
          {% for header in replacing + adding if not (host and header == host) %}
            {% set headers.add = headers.add + [[header.name | lower, header.value | string]] %}
            {% if header.value | string | regex_match("[\\x00-\\x08\\x0a-\\x1f\\x7f-\\x9f]") %}
              {% set out.error = "the value of the header " ~ header.name ~ " contains a control character" %}
            {% endif %}
          {% endfor %}
          {% for name in removed + headers.add | map("first") | list %}
            {% if not name | regex_match(token) %}
              {% set out.error = name ~ " is not a header name" %}
            {% elif name in ["content-length", "transfer-encoding", "connection", "upgrade", "host"] %}
              {% set out.error = "the header " ~ name ~ " is part of the protocol and cannot be edited in this way" %}
            {% endif %}
          {% endfor %}
          {% set out.filters = dict(out.filters, **{key: {"remove": (earlier.remove + removed) | unique | list, "add": headers.add}}) %}
        {% endmacro %}

        {% macro rewrite(out, settings) %}
          {% if settings.hostname %}
            {% set out.filters = dict(out.filters, host=settings.hostname) %}
            {% if not settings.hostname | regex_match("^[A-Za-z0-9][A-Za-z0-9._-]{0,252}(?::[0-9]{1,5})?$") %}
              {% set out.error = settings.hostname ~ " is not a host name" %}
            {% endif %}
          {% endif %}
          {% if settings.path %}
            {% set whole = settings.path.type == "ReplaceFullPath" %}
            {% set path = encode_url_path((settings.path.replaceFullPath if whole else settings.path.replacePrefixMatch) or "/") %}
            {% set matches = out.rule.matches or [{}] %}
            {% set prefix = matches[0] | dig("path", "value") or "/" %}
            {% if not path | regex_match("^/(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|%[0-9A-Fa-f]{2})*$") %}
              {% set out.error = "a new path must start with / and contain only URL path characters" %}
            {% elif whole %}
              {% set out.filters = dict(out.filters, path=path, prefix=none, cut=none) %}
            {% elif settings.path.type != "ReplacePrefixMatch" or matches | length > 1 or matches[0] | dig("path", "type") not in [none, "PathPrefix"] %}
              {% set out.error = "a path modifier must be ReplaceFullPath, or ReplacePrefixMatch with exactly one PathPrefix match" %}
            {% else %}
              {% set out.filters = dict(out.filters, path=none, prefix=path | regex_replace("/+$", "") or none,
                  cut=(normalize_url_path(prefix) if normalize_paths else prefix) | regex_replace("/+$", "") | length) %}
            {% endif %}
          {% endif %}
        {% endmacro %}

        {% macro redirect(out, settings) %}
          {% set code, scheme, port = settings.statusCode or 302, settings.scheme or none, settings.port or none %}
          {% set is_default = port == {"http": 80, "https": 443} | dig(scheme) if scheme else port == out.context | dig("default_port") %}
          {% if code not in [301, 302, 303, 307, 308] or scheme not in [none, "http", "https"] or (port and not (port is integer and 0 < port < 65536)) %}
            {% set out.error = "a redirect needs the status 301, 302, 303, 307 or 308, the scheme http or https, and a valid port" %}
          {% endif %}
          {% set out.filters = dict(out.filters, redirect=code, scheme=scheme,
              port=(none if is_default else ":" ~ port) if port else none if scheme else out.context | dig("port")) %}
          {{ rewrite(out, settings) }}
        {% endmacro %}

        {% macro mirror(out, settings) %}
          {% set fraction = settings.fraction or {"numerator": settings.percent | default(100)} %}
          {% set per_million = fraction.numerator * 1000000 // (fraction.denominator or 100) %}
          {{ resolve_backend(out, settings.backendRef, "") }}
          {% if out.route.kind == "GRPCRoute" %}
            {% set route = out.route %}
            {% set route.limited = route.limited + [out.field ~ " is served without its mirror, because gRPC calls cannot be mirrored"] %}
          {% elif out.backend and per_million > 0 %}
            {% set out.filters = dict(out.filters, mirror=(out.filters.mirror or []) + [per_million ~ ":" ~ out.backend]) %}
          {% endif %}
        {% endmacro %}

        {% macro cors(out, settings) %}
          {% set origins = (settings.allowOrigins or []) | map("lower") | map("regex_replace", "^(http://.*):80$|^(https://.*):443$", "$1$2") | list %}
          {% for origin in origins if not origin | regex_match("^(?:\\*|https?://(?:\\*|(?:\\*\\.)?[a-z0-9.-]+)(?::[0-9]{1,5})?)$") %}
            {% set out.error = origin ~ " is not an origin" %}
          {% endfor %}
          {% for name in (settings.allowMethods or []) + (settings.allowHeaders or []) + (settings.exposeHeaders or []) if not name | regex_match(token) %}
            {% set out.error = name ~ " is not the name of a method or header" %}
          {% endfor %}
          {% set out.filters = dict(out.filters, cors=origins or ["none"], cors_methods=settings.allowMethods or none,
              cors_headers=settings.allowHeaders or none, cors_expose=settings.exposeHeaders or none,
              cors_credentials="true" if settings.allowCredentials else none, cors_max_age=settings.maxAge | default(5) | int) %}
        {% endmacro %}

        {% macro read_filters(out, filters) %}
          {% for filter in filters %}
            {% if filter.type == "RequestHeaderModifier" %}
              {{ edit_headers(out, "request_headers", filter.requestHeaderModifier) }}
            {% elif filter.type == "ResponseHeaderModifier" %}
              {{ edit_headers(out, "response_headers", filter.responseHeaderModifier) }}
            {% elif filter.type == "URLRewrite" %}
              {{ rewrite(out, filter.urlRewrite) }}
            {% elif filter.type == "RequestRedirect" %}
              {{ redirect(out, filter.requestRedirect) }}
            {% elif filter.type == "RequestMirror" %}
              {{ mirror(out, filter.requestMirror) }}
            {% elif filter.type == "CORS" %}
              {{ cors(out, filter.cors) }}
            {% elif filter.type == "ExternalAuth" or filter | dig("extensionRef", "kind") == "RoutePolicy" %}
              {# `_unenforced-route` reports it. #}
              {% set out.closed = true %}
            {% else %}
              {% set out.error = "the filter " ~ filter.type ~ " is not supported" %}
              {% if filter.type == "ExtensionRef" %}
                {% set route = out.route %}
                {% set route.unresolved = route.unresolved or ["InvalidKind", out.field ~ ": haptic has no extension filters"] %}
              {% endif %}
            {% endif %}
          {% endfor %}
        {% endmacro %}
    # Routes share a backend, whose key is [namespace, Service, port, protocol, client certificate, retries].
    gateway-backend-refs:
      template: |
        {% from "gateway-permissions" import is_granted %}

        {# Sets `out.backend`. The access log splits the name at `_`, and finds no Ingress in it. #}
        {% macro name_backend(out, key) %}
          {% set out.backend = key[0] ~ "__" ~ key[1] ~ "_" ~ key[2] ~ (":" ~ key[3] if key[3] != "http" else "")
              ~ (":" ~ ((key[4] ~ " " ~ key[5]) | sha256)[:24] if key[4] or key[5] else "") %}
        {% endmacro %}

        {# Sets `out.backend` to the backend of `ref`, or to none if the reference is invalid. #}
        {% macro resolve_backend(out, ref, retry) %}
          {% set route = out.route %}
          {% set to = ref.namespace or route.namespace %}
          {% set label = "Service " ~ to ~ "/" ~ ref.name %}
          {% set out.backend, problem = none, none %}
          {% if ref.group or (ref.kind or "Service") != "Service" %}
            {% set problem = ["InvalidKind", "the backend " ~ ref.name ~ " is not a Service; refer to a Service"] %}
          {% elif to != route.namespace and not is_granted(route.kind, route.namespace, "Service", to, ref.name) %}
            {% set problem = ["RefNotPermitted", "no ReferenceGrant allows " ~ label ~ "; create one in its namespace"] %}
          {% else %}
            {% set service = resources.services.get_single(to, ref.name) %}
            {% set port = (service | dig("spec", "ports") or []) | selectattr("port", "eq", ref | dig("port"))
                | rejectattr("protocol", "in", ["UDP", "SCTP"]) | first %}
            {% if not service %}
              {% set problem = ["BackendNotFound", label ~ " does not exist; create it or fix the reference"] %}
            {% elif service | dig("spec", "type") == "ExternalName" %}
              {% set problem = ["InvalidKind", label ~ " is an ExternalName; use a Service with endpoints"] %}
            {% elif not port %}
              {% set problem = ["BackendNotFound", label ~ " has no TCP port " ~ (ref.port or "in the reference") ~ "; use one of its ports"] %}
            {% elif port.appProtocol and route.kind in ["HTTPRoute", "GRPCRoute"]
                and not port.appProtocol | regex_match("(?i)^(?:kubernetes\\.io/)?(?:https?|http2|h2c|wss?|grpcs?|grpc-web|tcp)$") %}
              {% set problem = ["UnsupportedProtocol", label ~ " has the appProtocol " ~ port.appProtocol ~ "; use http, https or kubernetes.io/h2c"] %}
            {% elif out.attachments %}
              {% set key = [to, ref.name, ref.port, out.context.protocol, out.context.client, retry] %}
              {{ name_backend(out, key) }}
              {% set out.backends = out.backends + [out.backend] %}
              {{ emit("gateway-backends", key=key) }}
              {% for attachment in out.attachments if out.context.protocol != "tcp" and collected_keys("gateway-policies", to, ref.name) %}
                {{ emit("gateway-policy-users", key=[to, ref.name, attachment.gateway]) }}
              {% endfor %}
            {% endif %}
          {% endif %}
          {% if problem %}
            {% set route.unresolved = route.unresolved or [problem[0], out.field ~ ": " ~ problem[1]] %}
          {% endif %}
        {% endmacro %}
    # Renders the backend with the key `item`. While its BackendTLSPolicy is invalid, it has no servers.
    gateway-backend:
      template: |
        {% set namespace_name, name, number, protocol, client, retry = item %}
        {% set check = none %}
        {% from "gateway-backend-refs" import name_backend %}
        {% from "ingress-names" import shortened %}
        {% from "ingress-endpoints" import endpoint_servers %}
        {% set service = resources.services.get_single(namespace_name, name) %}
        {% set port = service.spec.ports | selectattr("port", "eq", number) | rejectattr("protocol", "in", ["UDP", "SCTP"]) | first %}
        {% set is_http = protocol in ["http", "grpc"] %}
        {% set declared = (port.appProtocol or "") | lower if is_http else "" %}
        {% set policy = collected("gateway-policies", namespace_name, name, port.name or "") | first
            or collected("gateway-policies", namespace_name, name, "") | first if protocol != "tcp" else none %}
        {% set http2 = protocol == "grpc" or declared in ["kubernetes.io/h2c", "h2c", "http2", "grpc", "grpcs"] %}
        {% set target = namespace(options={"proto": "h2" if http2 else none}) %}
        {% if policy and policy.problem %}
          {% set target.options = none %}
        {% elif policy or declared in ["https", "wss", "kubernetes.io/wss", "grpcs"] %}
          {% include "gateway-backend-tls" %}
        {% endif %}
        {{ name_backend(target, item) }}
        {% call backend(target.backend, from="haptic" if is_http else "haptic-tcp", mode="http" if is_http else "tcp",
            balance="roundrobin" if is_http else "leastconn") %}
          {% if retry %}
            retries {{ retry | split | first }}
            retry-on conn-failure empty-response{% for condition in (retry | split | list)[1:] %} {{ condition }}{% endfor +%}
          {% elif is_http %}
            {% include "ingress-retries" %}
          {% endif %}
          {% if is_http %}
            {% include "routing-backend" %}
          {% endif %}
          {% if target.options is not none %}
            {{ endpoint_servers({"name": name}, service, port, target.options) }}
          {% endif %}
        {% endcall %}
    # Without a policy, a port that declares TLS is encrypted but not verified, as for an Ingress.
    gateway-backend-tls:
      template: |
        {% set server_name = policy.hostname if policy else name ~ "." ~ namespace_name ~ ".svc" %}
        {% set target.options = dict(target.options, ssl=true, sni="str(" ~ server_name ~ ")",
            alpn="h2" if http2 else "http/1.1" if is_http else none, verify="required" if policy else "none",
            verifyhost=server_name if policy else none,
            ca_file=ca_file("gateway_" ~ namespace_name ~ "_" ~ policy.name ~ "_ca.pem", policy.pem) if policy else none) %}
        {% if client %}
          {% from "gateway-certificates" import read_key_pair %}
          {% set secret_namespace, secret_name = client | split("/") %}
          {% set out = namespace() %}
          {# The Gateway has checked its permission to use the Secret. #}
          {{ read_key_pair(out, {"name": secret_name}, "Gateway", secret_namespace, "InvalidClientCertificateRef") }}
          {% set target.options = dict(target.options, crt=certificate(out.pair.file, out.pair.certificate, out.pair.key)) %}
        {% endif %}
    # An invalid policy is emitted too, so that its Services are not reached without TLS.
    gateway-policy:
      template: |
        {% from "gateway-certificates" import read_authorities %}
        {% set validation = item | dig("spec", "validation") or {} %}
        {% set authorities = namespace(problem=none, pem="") %}
        {% call try_part(field="spec.validation.caCertificateRefs") %}
          {{ read_authorities(authorities, validation.caCertificateRefs or [], "BackendTLSPolicy", item.metadata.namespace, "InvalidKind") }}
        {% endcall %}
        {% set problem = ["Invalid", "HAProxy cannot validate subjectAltNames; remove them and use hostname"] if validation.subjectAltNames
            else ["Invalid", "wellKnownCACertificates is not supported; use caCertificateRefs"] if validation.wellKnownCACertificates
            else ["Invalid", "validation.hostname must be a lower-case DNS name"]
              if not (validation.hostname or "") | string | regex_match("^[a-z0-9][a-z0-9.-]{0,252}$")
            else ["NoValidCACertificate", "the policy has no usable CA certificate; fix caCertificateRefs"] if not authorities.pem
            else none %}
        {% set policy = {"name": item.metadata.name, "hostname": validation | dig("hostname"), "pem": authorities.pem,
            "problem": problem, "unresolved": authorities.problem} %}
        {% for target in item | dig("spec", "targetRefs") or [] if not target.group and target.kind == "Service" and target.name %}
          {{ emit("gateway-policies", key=[item.metadata.namespace, target.name, target.sectionName or ""], value=policy) }}
        {% endfor %}
    # Reports to each Gateway that has a route to one of the policy's Services.
    gateway-policy-status:
      template: |
        {% from "gateway-conditions" import condition %}
        {% set own = item.metadata.namespace %}
        {% set found = namespace(gateways=[], problem=none, policy=none) %}
        {% for target in item | dig("spec", "targetRefs") or [] if not target.group and target.kind == "Service" and target.name %}
          {% set policies = collected("gateway-policies", own, target.name, target.sectionName or "") %}
          {% set ports = resources.services.get_single(own, target.name) | dig("spec", "ports") or [] %}
          {% set found.policy = policies | selectattr("name", "eq", item.metadata.name) | first %}
          {% set found.gateways = found.gateways + collected_keys("gateway-policy-users", own, target.name) | map("last") | list %}
          {% if found.policy and (policies | first).name != item.metadata.name %}
            {% set found.problem = ["Conflicted", "the older policy " ~ (policies | first).name ~ " applies to Service " ~ target.name ~ "; remove one of them"] %}
          {% elif target.sectionName and target.sectionName not in ports | map("dig", "name") %}
            {% set found.problem = ["TargetNotFound", "Service " ~ target.name ~ " has no port " ~ target.sectionName ~ "; fix sectionName"] %}
          {% endif %}
        {% endfor %}
        {% if found.gateways and found.policy %}
          {% set out = namespace(conditions=[]) %}
          {{ condition(out, "Accepted", found.problem or found.policy.problem) }}
          {{ condition(out, "ResolvedRefs", found.policy.unresolved) }}
          {% if item.spec.options %}
            {{ warn("spec.options has no effect", reason="UnsupportedValue", hint="remove it") }}
          {% endif %}
          {% for gateway in (found.gateways | unique | sort)[:16] %}
            {% set gateway_namespace, gateway_name = gateway | split("/") %}
            {{ status(item, {"ancestors": [{"controllerName": gateway_controller, "conditions": out.conditions,
                "ancestorRef": {"group": "gateway.networking.k8s.io", "kind": "Gateway", "namespace": gateway_namespace, "name": gateway_name}}]}) }}
          {% endfor %}
        {% endif %}
