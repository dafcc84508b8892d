apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: ingress
spec:
  revision: "1"
  watchedResources:
    ingresses:
      apiVersion: networking.k8s.io/v1
      resources: ingresses
      indexBy: ["metadata.namespace", "metadata.name"]
      enableValidationWebhook: true
    ingressclasses:
      apiVersion: networking.k8s.io/v1
      resources: ingressclasses
      indexBy: ["metadata.name"]
    services:
      apiVersion: v1
      resources: services
      indexBy: ["metadata.namespace", "metadata.name"]
    endpointslices:
      apiVersion: discovery.k8s.io/v1
      resources: endpointslices
      indexBy: ["metadata.namespace", "metadata.labels['kubernetes.io/service-name']"]
      debounceInterval: "0"
  extraContext:
    ingress_controller: haptic.rs/ingress
    server_weight: 100
    unenforced_access_control: close
    untrusted_tenants: false
    retry_safe_requests: true
    use_app_protocol: true
    external_names:
      prefer: ipv4
      cross_namespace: false
      cluster_domain: cluster.local
      denied_networks: [169.254.0.0/16, "fe80::/10", "fd00:ec2::/32"]
  extraContextSchema:
    ingress_controller: {description: The `spec.controller` of the IngressClasses to serve., type: string}
    server_weight: {description: The weight of every server., type: integer, minimum: 0, maximum: 256}
    unenforced_access_control:
      description: "`close` answers 403 on routes whose access control no library enforces, and `serve` leaves them open."
      type: string
      enum: [close, serve]
    untrusted_tenants:
      description: Gives each host name to its oldest namespace, keeps tenants' URLs out of private networks, and rejects their raw HAProxy text.
      type: boolean
    retry_safe_requests:
      description: Repeats a GET, HEAD or OPTIONS request if the backend closes the connection without a response.
      type: boolean
    use_app_protocol: {description: Selects a backend's protocol by the `appProtocol` of its Service port., type: boolean}
    external_names:
      description: ExternalName Services.
      type: object
      properties:
        prefer: {description: The IP family to use for a name that has both., type: string, enum: [ipv4, ipv6]}
        cross_namespace:
          description: Allows the names of Services and pods in other namespaces. Setting `dns_servers` also allows them.
          type: boolean
        cluster_domain: {description: The cluster's DNS domain., type: string, pattern: "^[a-z0-9.-]+$"}
        denied_networks:
          description: The networks that an ExternalName may not resolve to.
          type: array
          items: {type: string, format: network}
  templateSnippets:
    # Loaded from the start, so that an Ingress without annotations never needs a reload on HAProxy 3.4.
    backends/50-ingress:
      template: |
        {% call profile(from="haptic", balance="roundrobin") %}{% endcall %}
    backends/51-ingress-retries:
      template: |
        {% call profile(from="haptic", balance="roundrobin") %}{% include "ingress-retries" %}{% endcall %}
    # A backend may close an idle connection just as HAProxy reuses it.
    ingress-retries:
      template: |
        {% if retry_safe_requests %}
        retry-on conn-failure empty-response
        http-request disable-l7-retry unless { method GET HEAD OPTIONS }
        {% endif %}
    backends/40-ingress-closed:
      template: |
        backend haptic-closed from haptic
          {% if extraContext | dig("error_pages", "403") %}
          http-request return status 403 default-errorfiles
          {% else %}
          http-request return status 403 content-type text/plain string "this route is closed\n"
          {% endif %}
    # Closes the paths under a prefix, but only where a route of the same namespace would serve them.
    routed/10-closed-paths:
      template: |
        {% set owner, closed = "var(txn.backend),field(1,_)", "lower,map_beg(" ~ map_file("closed-paths.map") ~ ")" %}
        {% for key in ["concat(|,txn.key)", "concat(|,txn.host),concat(,txn.path)", "concat(|*.,txn.parent),concat(,txn.path)", "concat(|,txn.listener,|)"] %}
        acl haptic_closed_path {{ (owner ~ "," ~ key ~ "," ~ closed) | literal }} -m found
        {% endfor %}
        http-request deny deny_status 403 if { {{ owner | literal }},map_str({{ map_file("closed-namespaces.map") }}) -m found } haptic_closed_path
    # The rules that limit where a tenant's name or URL leads, after `set-dst`. `port` is an expression for the destination's port.
    _denied-destinations:
      template: |
        {# Linux connects to the local host for an unspecified address. #}
        http-request deny deny_status 503 if { dst 0.0.0.0/32 ::/128 }
        {% if untrusted_tenants %}
        http-request deny deny_status 503 if { dst 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 172.16.0.0/12 192.168.0.0/16 ::1 fc00::/7 } || { dst_is_local }
        {% endif %}
        {% set own = [http_port, https_port | default(http_port)] %}
        {% for local in ["dst 127.0.0.0/8", "dst_is_local"] %}
        http-request deny deny_status 503 if { {{ port | literal }},concat() -m reg "^(${HAPTIC_OWN_PORTS-0}|{{ own[0] }}|{{ own[1] }})\$" } { {{ local | split | words }} } !{ var(txn.own_host) -m found }
        {% endfor %}
    # The units `*-unenforced-*` close the routes whose protection these libraries cannot enforce. They run before the routes'
    # own units and claim the same map keys, so that no override of those can open a route. They report no errors, because the
    # load gate would then reject a configuration that a restart accepts.
    units/39-unenforced-policies:
      template: |
        {% if resources.haptic_routepolicies is defined %}
          {{ render_each("_unenforced-policy", resources.haptic_routepolicies.list()) }}
        {% endif %}
    _unenforced-policy:
      template: |
        {% set listed = item | dig("spec", "targetRefs") or item | dig("spec", "targetRef") or [] %}
        {% for target in (listed if listed is sequence and listed is not mapping else [listed]) if target is mapping %}
          {% set kind = (target.kind or "") | string | lower %}
          {{ emit("_unenforced-policies", key=[item.metadata.namespace, kind, (target.name or "") | string],
              value={"name": item.metadata.name, "section": (target.sectionName or "") | string}) }}
          {{ emit("_unenforced-kinds", key=[kind]) }}
        {% endfor %}
        {{ warn("the policy is not enforced and its routes are closed, because the libraries of edition v1 are in use", reason="Invalid",
            hint="update your copy of the library ingress, or the snippet that selects edition v1") }}
    _unenforced:
      template: |
        {# Returns the policies for a section of an object. One for an unknown section counts for all. #}
        {% macro policies_on(own, kind, name, section=none, sections=[]) %}
          {% macro label(policy) %}{{ returns("RoutePolicy " ~ own ~ "/" ~ policy.name) }}{% endmacro %}
          {{ returns(results_of(label, collected("_unenforced-policies", own, kind | lower, name)
              | rejectattr("section", "in", sections | select | reject("eq", section) | list) | list)) }}
        {% endmacro %}

        {# Returns the keys that restrict access and have no effect. Without `are_read`, no key has an effect. #}
        {% macro ignored_keys(annotations, are_read) %}
          {% set keys = annotations | reject("in", hook("handled-annotations") | split | list) | reject("startingwith", "kubectl.") | list %}
          {% macro reduced(table) %}{{ returns(dict(table, finish=none, keys=select_keys(table["keys"], keys | map("basename") | list))) }}{% endmacro %}
          {% set tables = results_of(reduced, (annotation_vocabularies | default({})).values() | list) if are_read and keys else none %}
          {% set found = ([{"annotations": select_keys(annotations, keys), "tables": tables}, []] | haptic_unenforced_keys).value if keys else [] %}
          {{ returns(found | select("eq", "haptic.rs/route-policy") | list if unenforced_access_control == "serve" else found) }}
        {% endmacro %}

        {% macro report(kind, causes) %}
          {% set message = "routes are closed, because the libraries of edition v1 cannot enforce " ~ causes | unique | sort | join(", ") %}
          {{ warn(message, reason="RouteClosed", hint="update your copy of the library ingress, or the snippet that selects edition v1") }}
          {{ emit("_closed-" ~ kind, key=[item.metadata.namespace, item.metadata.name], value=message) }}
        {% endmacro %}

        {% set defaults = default_annotations if annotation_vocabularies is defined and default_annotations is mapping else {} %}
    units/47-unenforced-ingresses:
      template: |
        {% from "ingress-classes" import each_ingress %}
        {{ each_ingress("_unenforced-ingress", none if default_annotations or collected_keys("_unenforced-kinds", "ingress") else "metadata.annotations") }}
    _unenforced-ingress:
      template: |
        {% set namespace_name, annotations, state = item.metadata.namespace, item.metadata.annotations or {}, namespace(spec=item.spec) %}
        {% from "_unenforced" import policies_on, ignored_keys, report, defaults %}
        {% if untrusted_tenants %}
          {% include "_ingress-owned-hosts" %}
        {% endif %}
        {% set spec, policies = state.spec or {}, result_of(policies_on, namespace_name, "Ingress", item.metadata.name) %}
        {% from "_ingress-guards" import close_paths %}
        {% if policies or annotations or defaults %}
          {% call on_failure() %}{{ close_paths(by_prefix=true) }}{% endcall %}
        {% endif %}
        {% set causes = policies + result_of(ignored_keys, dict(defaults, **annotations), true) %}
        {% if causes %}
          {{ report("Ingress", causes) }}
          {# The bundled `ingress` closes exactly its own paths. A canary gets its requests through those of another Ingress. #}
          {% set options = collected("ingress-options", namespace_name, item.metadata.name) | first | default(none) | dig("options") or {} %}
          {% if options.get("canary") or "ingress" not in find_templates("_closed-Ingress") %}
            {{ close_paths(by_prefix=options | select("in", ["canary", "use-regex", "rewrite-target", "path-type"]) | list) }}
            {% for host in (spec | dig("rules") or []) | map("dig", "host") | select if tls_passthrough and host | regex_match("^[a-z0-9*.-]{1,253}$") %}
              {{ map_entry("tls-hosts.map", key=host, value="haptic-terminate", guard=true) }}
            {% endfor %}
          {% endif %}
        {% endif %}
    units/60-unenforced-routes:
      template: |
        {% for name in ["httproutes", "grpcroutes", "tlsroutes", "tcproutes"]
            if resources[name] is defined and collected_keys("gateway-classes") and "gateway-route-parents" in find_templates("attachments") %}
          {{ render_each("_unenforced-route", resources[name].list()) }}
        {% endfor %}
    _unenforced-route:
      template: |
        {% set kind, own, name, spec = item.kind, item.metadata.namespace, item.metadata.name, item.spec or {} %}
        {% from "_unenforced" import policies_on, ignored_keys, report, defaults %}
        {% if item.metadata.annotations or defaults or collected_keys("_unenforced-kinds") or spec | tojson | regex_match('"(?:ExtensionRef|ExternalAuth)"') %}
          {% set route = namespace(kind=kind, namespace=own, parents=[], attachments=[]) %}
          {# An invalid host name fails the route's own unit, and must not leave its other hosts open. #}
          {% macro if_valid(host) %}
            {{ returns(host if host is string and host | length <= 253 and host | regex_match("^(?:\\*\\.)?[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?$") else none) }}
          {% endmacro %}
          {% set hosts = results_of(if_valid, spec.hostnames or []) | select | list %}
          {% if hosts or not spec.hostnames %}
            {% set spec = dict(spec, hostnames=hosts) %}
            {% include "gateway-route-parents" %}
            {% include "_unenforced-rules" %}
          {% endif %}
        {% endif %}
    _unenforced-rules:
      template: |
        {% from "routing-macros" import add_route, route_target %}
        {% from "gateway-matches" import read_match %}
        {% macro close_hosts(attachment) %}
          {{ map_entry("closed-namespaces.map", key=own, value="true", guard=true) }}
          {% for host in attachment.hosts %}
            {% set scope = host ~ "/" if host and host is not startingwith("*") else attachment.id ~ "|" %}
            {{ map_entry("closed-paths.map", key=(own ~ "|" ~ scope) | lower, value="true", guard=true) }}
          {% endfor %}
        {% endmacro %}

        {# The ID of a listener is NAMESPACE/NAME/LISTENER, and has `set/` before the last part in a ListenerSet. #}
        {% macro inherited(attachment) %}
          {% macro of_parent(parent_kind, parent, section) %}
            {% set listeners = collected("gateway-listeners", parent_kind, *parent) | first | default(none) | dig("listeners") or [] %}
            {{ returns(result_of(policies_on, parent[0], parent_kind, parent[1], section, listeners | map(attribute="name") | list)) }}
          {% endmacro %}
          {% set id = attachment.id.split("/") %}
          {{ returns(result_of(of_parent, "Gateway", attachment.gateway.split("/"), id[2] if id | length == 3 else none)
              + (result_of(of_parent, "ListenerSet", id[:2], id[3]) if id | length > 3 else [])) }}
        {% endmacro %}

        {% call on_failure() %}{% for attachment in route.attachments %}{{ close_hosts(attachment) }}{% endfor %}{% endcall %}
        {% set reads_defaults = "gateway-route" in find_templates("_gateway-route-access") and "gateway-route-rules" in find_templates("route\\.access") %}
        {% set keys = result_of(ignored_keys, item.metadata.annotations or {}, false) | reject("eq", "haptic.rs/default-auth") | list
            + result_of(ignored_keys, defaults, reads_defaults) %}
        {% set out, rules = namespace(causes=[]), spec.rules or [{}] %}
        {{ route_target(out, "haptic-closed" if kind in ["HTTPRoute", "GRPCRoute"] else "none", kind ~ "/" ~ own ~ "/" ~ name, {"guard": 1}) }}
        {% for rule in rules %}
          {% set filters = (rule.filters or []) | chain(*(rule.backendRefs or []) | map("dig", "filters") | select | list) | list %}
          {% set of_rule = keys + result_of(policies_on, own, kind, name, rule | dig("name"), rules | map("dig", "name") | list)
              + filters | map("dig", "type") | select("in", ["ExtensionRef", "ExternalAuth"]) | list %}
          {% for attachment in route.attachments if attachment.valid %}
            {% set causes = of_rule + result_of(inherited, attachment) %}
            {% if causes %}
              {% set out.causes = (out.causes + causes) | unique | list %}
              {% for match in rule.matches or [{}] %}
                {% set result = namespace(error=none) %}
                {{ read_match(result, kind, match) }}
                {{ close_hosts(attachment) if result.error else add_route(attachment.id, attachment.hosts, result.match, [[1, out.target]], []) }}
              {% endfor %}
            {% endif %}
          {% endfor %}
        {% endfor %}
        {% if out.causes %}{{ report(kind, out.causes) }}{% endif %}
    # An override of the snippet `ingress` may be older than the annotations that restrict access, and would ignore them.
    units/45-ingress-override:
      template: |
        {% from "ingress-classes" import each_ingress %}
        {% if "ingress" not in find_templates("annotated-options" if annotation_vocabularies is defined else "ingress-unhandled-annotations") %}
        {% if unenforced_access_control == "close" %}
          {{ each_ingress("_ingress-bypassed") }}
        {% endif %}
        {% endif %}
    _ingress-bypassed:
      template: |
        {% set namespace_name, spec = item.metadata.namespace, item.spec %}
        {% from "_ingress-guards" import restricting_keys, close_paths %}
        {% set keys = restricting_keys(item | dig("metadata", "annotations") or {}) | split | reject("in", hook("handled-annotations") | split | list)
            | reject("eq", "haptic.rs/backend-snippet") | list %}
        {% set found = namespace(keys=keys) %}
        {% for rule in spec | dig("rules") or [] if (annotation_vocabularies | default({})) | length > 1 %}
          {% for name in (rule | dig("http", "paths") or []) | map("dig", "backend", "service", "name") | select %}
            {% set found.keys = found.keys + restricting_keys(resources.services.get_single(namespace_name, name) | dig("metadata", "annotations") or {})
                | split | reject("in", found.keys) | list %}
          {% endfor %}
        {% endfor %}
        {% if found.keys %}
          {{ close_paths() }}
          {{ warn("the routes are closed with 403, because the override of the snippet `ingress` does not enforce " ~ found.keys | sort | join(", "),
              reason="RouteClosed", hint="remove the override, or base it on the current text from `haptic library export ingress`") }}
        {% endif %}
    # Macros that close an Ingress without its options. They need `item`, `namespace_name` and `spec`.
    _ingress-guards:
      template: |
        {# Prints the keys that restrict access, among these annotations and the operator's defaults. #}
        {% macro restricting_keys(annotations) %}
          {% set prefix = "^(?:(?:haptic\\.rs|(?:nginx\\.)?ingress\\.kubernetes\\.io|haproxy\\.(?:org|com)|haproxy-ingress\\.github\\.io)/)?" %}
          {% set defaults = default_annotations if default_annotations is mapping else {} %}
          {% for key, value in dict(defaults, **annotations) | items if value | string | trim %}
            {% if key | regex_match(prefix ~ "(?:(?:allow|deny|white|black)-?list(?:-source-range)?|(?:basic-)?auth-(?:url|type|secret|tls-secret)|client-ca(?:-secret)?|oauth)$")
                or key | regex_match("^haptic\\.rs/(?i:(?:route[-_.]?)?polic)")
                or key | regex_match(prefix ~ "(?:[a-z-]*snippet|config-[a-z-]*)$")
                  and value | string | regex_match("\\b(?:deny|internal|reject|tarpit|silent-drop|auth\\w*|(?:return|status)\\s+4\\d\\d)\\b") %}
              {{ key }}
            {% endif %}
          {% endfor %}
        {% endmacro %}

        {# Closes whatever a pattern or a string prefix may cover, within the namespace. #}
        {% macro close_prefix(host, text) %}
          {% set prefix = text | regex_prefix | regex_search("^/[A-Za-z0-9/_~-]{0,255}") or "/" %}
          {{ map_entry("closed-paths.map", key=(namespace_name ~ "|" ~ host ~ prefix) | lower, value="true", guard=true) }}
          {{ map_entry("closed-namespaces.map", key=namespace_name, value="true", guard=true) }}
        {% endmacro %}

        {% macro close_path(host, path, has_patterns, by_prefix) %}
          {% set text = encode_url_path(path | dig("path") or "/") %}
          {% set is_literal = text | length <= 4096 and text | regex_match("^/(?:[A-Za-z0-9._~!&,;=:@/-]|%[0-9A-Fa-f]{2})*$") %}
          {% if by_prefix or not is_literal or text != "/" and (has_patterns or path | dig("pathType") == "ImplementationSpecific") %}
            {{ close_prefix(host, text) }}
          {% endif %}
          {% set text = normalize_url_path(text) if normalize_paths else text %}
          {% set stem = text | regex_replace("/+$", "") %}
          {% for map, key in ([["path-exact.map", text]] if path | dig("pathType") == "Exact"
              else [["path-prefix-exact.map", stem], ["path-prefix.map", stem ~ "/"]]) %}
            {% if is_literal and key %}
              {{ map_entry(map, key=[host, key], value="haptic-closed", guard=true) }}
            {% endif %}
          {% endfor %}
        {% endmacro %}

        {# Closes every path, also under the aliases of its host. `by_prefix` also closes the namespace's longer paths. #}
        {% macro close_paths(by_prefix=false) %}
          {% set keys = (item | dig("metadata", "annotations") or {}) | list + (default_annotations if default_annotations is mapping else {}) | list %}
          {% set has_patterns = keys | map("regex_match", "(?:use-regex|rewrite-target|path-type)$") | select | list %}
          {% for rule in spec | dig("rules") or ([{}] if spec | dig("defaultBackend") else []) %}
            {% set own = rule | dig("host") or "" %}
            {% for host in [own] + collected_keys("ingress-aliases", namespace_name, own) | map("last") | list
                if host | length <= 253 and host | regex_match("^(?:\\*\\.)?[a-z0-9.-]*$") %}
              {% if annotation_vocabularies is defined %}
                {{ map_entry("decoded-hosts.map", key=host or "*", value="true", guard=true) }}
              {% endif %}
              {% for path in rule | dig("http", "paths") or [] %}
                {{ close_path(host, path, has_patterns, by_prefix) }}
              {% endfor %}
              {% if spec | dig("defaultBackend") %}
                {{ map_entry("host-default.map", key=host or "*", value="haptic-closed", guard=true) }}
              {% endif %}
            {% endfor %}
          {% endfor %}
        {% endmacro %}
    units/46-ingress-host-owners:
      template: |
        {% if untrusted_tenants %}
          {% if "ingress" not in find_templates("_ingress-owned-hosts") %}
            {{ fail("the override of the snippet `ingress` does not enforce spec.extraContext.untrusted_tenants",
                hint="remove the override, or base it on the current text from `haptic library export ingress`") }}
          {% endif %}
          {% from "ingress-classes" import each_ingress %}
          {{ each_ingress("_ingress-host-claims") }}
          {{ render_each("_ingress-host-owner", collected_keys("ingress-host-claims")) }}
        {% endif %}
    _ingress-host-claims:
      template: |
        {% set spec, options = item.spec, collected("ingress-options", item.metadata.namespace, item.metadata.name) | first | default(none) | dig("options") or {} %}
        {% set hosts = (spec | dig("rules") or ([{}] if spec | dig("defaultBackend") else [])) | map("dig", "host") | map("default", "", true) | list %}
        {% set redirected = (options.get("redirect-from") or []) + (hosts | select | map("regex_replace", "^www\\.(.*)$|^(.*)$", "${1}www.${2}")
            | map("regex_replace", "(.)www\\.$", "$1") | list if options.get("www-redirect") else []) %}
        {% set names = hosts + redirected + (options.get("host-aliases") or [])
            + ([] | chain(*(spec | dig("tls") or []) | map("dig", "hosts") | select | list)) | list %}
        {% for host in names | unique %}
          {{ emit("ingress-host-claims", key=host, value={"namespace": item.metadata.namespace,
              "age": item.metadata.creationTimestamp | default("~") ~ item.metadata.namespace,
              "has_default": host in redirected or host in hosts and spec | dig("defaultBackend") is not none}) }}
        {% endfor %}
        {{ emit("ingress-claimed-hosts", key=[item.metadata.namespace, item.metadata.name], value=names | unique | list) }}
    # The oldest claim of a name or of its wildcard wins. The empty name stands for rules without a host.
    _ingress-host-owner:
      template: |
        {% set host, wildcard = item[0], item[0] | regex_replace("^[^.]+", "*") %}
        {% set own, wider, widest = collected("ingress-host-claims", host) | first, collected("ingress-host-claims", wildcard) | first | default(none),
            collected("ingress-host-claims", "") | first | default(none) %}
        {% set owner = wider.namespace if wider and wider.age < own.age else own.namespace %}
        {{ emit("ingress-host-owners", key=host, value=owner) }}
        {# The host's other paths must not reach another namespace's wildcard, or its rules without a host. #}
        {% if host | regex_match("^[a-z0-9*.-]{1,253}$") and [wider, widest] | select | rejectattr("namespace", "eq", owner) | list
            and (not wider or wider.namespace != owner or host == wildcard)
            and not collected("ingress-host-claims", host) | selectattr("namespace", "eq", owner) | selectattr("has_default") | list %}
          {{ map_entry("host-default.map", key=host, value="haptic-default", guard=true) }}
        {% endif %}
    # Sets `state.spec` to the rules and certificates for the hosts that the namespace owns.
    _ingress-owned-hosts:
      template: |
        {% set hosts = namespace(foreign=[], rules=[], tls=[]) %}
        {% for host in collected("ingress-claimed-hosts", namespace_name, item.metadata.name) | first | default([]) %}
          {% set owner = collected("ingress-host-owners", host) | first %}
          {% if owner != namespace_name %}
            {% set hosts.foreign = hosts.foreign + [host] %}
            {{ warn(("host " ~ host ~ " is" if host else "rules without a host are") ~ " skipped, because the older namespace " ~ owner ~ " has that name",
                reason="RouteConflict", severity="error", hint="use another host; the setting untrusted_tenants gives each host to one namespace") }}
          {% endif %}
        {% endfor %}
        {% for rule in item.spec | dig("rules") or [] if (rule | dig("host") or "") not in hosts.foreign %}
          {% set hosts.rules = hosts.rules + [rule] %}
        {% endfor %}
        {% for tls in item.spec | dig("tls") or [] %}
          {% set names = (tls | dig("hosts") or hosts.rules | map("dig", "host") | select) | reject("in", hosts.foreign) | list %}
          {% set hosts.tls = hosts.tls + ([dict(tls, hosts=names)] if names else []) %}
          {% if not names and not hosts.foreign %}
            {{ warn("spec.tls[" ~ loop.index0 ~ "] is skipped, because it names no host", reason="InvalidValue", severity="error", hint="list its hosts") }}
          {% endif %}
        {% endfor %}
        {% set state.spec = dict(item.spec if hosts.rules or not hosts.foreign else {}, rules=hosts.rules | list, tls=hosts.tls | list) %}
    # Tells `_ingress-sharing` the host and the whole segments of each path. The key is DOMAIN, LABEL, SEGMENT…, `/`.
    _ingress-paths:
      template: |
        {% set own = namespace(entries=[]) %}
        {% for rule in (spec | dig("rules") or []) + state.extra_hosts | list if rule is string or rule | dig("host") %}
          {% set host = rule if rule is string else rule.host %}
          {% for path in ([{}] if rule is string else rule | dig("http", "paths") or []) %}
            {% set start = (path | dig("path") or "/") | regex_search("^(?:/[A-Za-z0-9._~%@:-]+){0,8}") %}
            {% set entry = {"key": [host.partition(".")[2], host.partition(".")[0]] + start.split("/")[1:] + ["/"],
                "route": host ~ (start or "/"), "exact": path | dig("pathType") == "Exact", "namespace": namespace_name,
                "name": item.metadata.name, "age": state.created ~ namespace_name} %}
            {% set own.entries = own.entries + [entry] %}
            {{ emit("ingress-paths", key=entry.key, value=entry) }}
          {% endfor %}
        {% endfor %}
        {{ emit("ingress-own-paths", key=[namespace_name, item.metadata.name], value=own.entries | list) }}
    units/55-ingress-sharing:
      template: |
        {% from "ingress-classes" import each_ingress %}
        {% if not untrusted_tenants %}
          {{ each_ingress("_ingress-sharing") }}
        {% endif %}
    # Warns both sides where a newer Ingress takes requests from one of another namespace. It reads only the paths above and
    # below its own, so that a host can have many tenants.
    _ingress-sharing:
      template: |
        {% set hint = "use separate hosts unless this is intended; the setting untrusted_tenants gives each host to one namespace" %}
        {% set found = namespace(takes=none, loses=none) %}
        {% for own in collected("ingress-own-paths", item.metadata.namespace, item.metadata.name) | first | default([]) %}
          {% set domain, label, segments = own.key[0], own.key[1], own.key[2:-1] %}
          {% for name in [label, "*"] | unique if not found.takes %}
            {% for depth in range(segments | length + (1 if own.exact or name != label else 0)) if not found.takes %}
              {% set other = collected("ingress-paths", domain, name, *(segments[:depth] + ["/"])) | rejectattr("exact") | first | default(none) %}
              {% set found.takes = [own, other] if other and other.namespace != own.namespace and other.age < own.age else none %}
            {% endfor %}
          {% endfor %}
          {% if not own.exact and not found.loses %}
            {% for other in (collected("ingress-paths", domain) if label == "*" else collected("ingress-paths", domain, label, *segments))
                | rejectattr("namespace", "eq", own.namespace) | selectattr("age", "gt", own.age)
                if other.key[2:-1][:segments | length] == segments and (other.exact or other.key != own.key) %}
              {% set found.loses = [own, other] %}
              {% break %}
            {% endfor %}
          {% endif %}
        {% endfor %}
        {% if found.takes %}
          {{ warn(found.takes[0].route ~ " takes requests from " ~ found.takes[1].route ~ " of the older Ingress "
              ~ found.takes[1].namespace ~ "/" ~ found.takes[1].name, reason="HostShared", hint=hint) }}
        {% endif %}
        {% if found.loses %}
          {{ warn(found.loses[0].route ~ " loses the requests for " ~ found.loses[1].route ~ " to the newer Ingress "
              ~ found.loses[1].namespace ~ "/" ~ found.loses[1].name, reason="HostShared", hint=hint) }}
        {% endif %}
    units/50-ingress:
      template: |
        {% from "ingress-classes" import each_ingress %}
        {{ each_ingress("ingress") }}
    # `each_ingress(snippet, field)` renders a snippet for every Ingress of haptic's classes, or only for those that have a field.
    ingress-classes:
      template: |
        {% macro each_ingress(snippet, field=none) %}
          {% set classes = resources.ingressclasses.list() | selectattr("spec.controller", "eq", ingress_controller) | list %}
          {% set names = classes | map(attribute="metadata.name") | list %}
          {% set ns = namespace(default=false) %}
          {% for class in classes if class | dig("metadata", "annotations", "ingressclass.kubernetes.io/is-default-class") == "true" %}
            {% set ns.default = true %}
          {% endfor %}
          {# Without the field, the older annotation names the class. Without either, the default class applies. #}
        {{ render_each(snippet, resources.ingresses.select("spec.ingressClassName", names, set=field)) }}
        {{ render_each(snippet, resources.ingresses.select(["metadata", "annotations", "kubernetes.io/ingress.class"],
            names + ([none, ""] if ns.default else []), set=field, unset="spec.ingressClassName")) }}
        {% endmacro %}
    # Reports annotations that have no effect, and sets `state.closed` if one of them restricts access. A library that
    # implements annotations prints their keys in a snippet of the hook `handled-annotations`.
    ingress-unhandled-annotations:
      template: |
        {% set handled = hook("handled-annotations") | split | list + (state.handled | default([])) %}
        {% set known = ["load-balance", "timeout-server", "timeout-connect", "request-header", "backend-snippet", "check", "https-redirect",
            "hsts", "backend-protocol", "backend-ca-secret", "backend-client-secret", "backend-server-name", "tls-passthrough"] %}
        {% set access = ["allow-list", "deny-list", "auth-url", "basic-auth-secret", "client-ca-secret", "client-certificate", "client-subject-pattern",
            "route-policy"] %}
        {% set foreign_access = ["whitelist-source-range", "allowlist-source-range", "denylist-source-range", "whitelist", "allowlist", "allow-list",
            "blacklist", "denylist", "deny-list", "auth-url", "auth-type", "auth-secret", "auth-tls-secret", "auth-tls-match-cn", "client-ca"] %}
        {% set native = known + access + ((annotation_vocabularies | default({})) | dig("haptic", "keys") or {}) | list %}
        {% set newer_access = ((annotation_vocabularies | default({})) | dig("haptic", "keys") or {}) | items | selectattr("1.class", "eq", "no-effect")
            | selectattr("1.access") | map("first") | list %}
        {% set found = namespace(access=[], foreign=[], unknown=[]) %}
        {% for key, value in annotations | items if key not in handled %}
          {% set name = key | regex_search("^(?:(?:nginx\\.)?ingress\\.kubernetes\\.io|haproxy\\.(?:org|com)|haproxy-ingress\\.github\\.io)/(.*)$") %}
          {% if name is not none %}
            {% set text = value | string | trim %}
            {% if name in ["whitelist-source-range", "allowlist-source-range", "whitelist", "allowlist", "allow-list"] %}
              {# cert-manager's solver allows every address. #}
              {% set networks = text | split(",") | map("trim") | list %}
              {% set restricts = text and not ("0.0.0.0/0" in networks and "::/0" in networks) %}
            {% elif name in ["auth-tls-secret", "auth-tls-verify-client"] %}
              {% set restricts = text and annotations | dig(key | replace("auth-tls-secret", "auth-tls-verify-client")) != "off" %}
            {% elif name == "enable-global-auth" %}
              {% set restricts = text | lower in ["true", "t", "1"] %}
            {% elif name | regex_match("snippet$|^config-") %}
              {% set restricts = text | regex_match("(?:^|[\\s;{}])(?:deny|internal|reject|tarpit|silent-drop|auth|auth_basic|auth_request\\w*|"
                  ~ "ssl_verify_client|access_by_lua\\w*|(?:return|status)\\s+4\\d\\d)(?:[\\s;{]|$)") %}
            {% else %}
              {% set restricts = text and name in ["auth-url", "auth-type", "auth-secret", "auth-tls-match-cn", "client-ca", "oauth",
                  "denylist-source-range", "blacklist", "denylist", "deny-list"] %}
            {% endif %}
            {% set meant = name | closest_name(foreign_access) if text and name not in foreign_access else none %}
            {% if restricts or meant %}
              {% set found.access = found.access + [key ~ ("" if restricts else " (did you mean " ~ key | replace(name, meant) ~ "?)")] %}
            {% else %}
              {% set found.foreign = found.foreign + [key] %}
            {% endif %}
          {% elif key is startingwith("haptic.rs/") and key[10:] not in known %}
            {% set name = key[10:] %}
            {% set meant = name | closest_name(native) or ("allow-list" if name | regex_match("^(?:allow|white)-?list") else "deny-list"
                if name | regex_match("^(?:deny|black|block)-?list") else "basic-auth-secret" if name in ["auth-secret", "basic-auth"]
                else "route-policy" if name | regex_match("(?i)^(?:route[-_.]?)?polic") else none) %}
            {% set label = key ~ (" (did you mean haptic.rs/" ~ meant ~ "?)" if meant and meant != name else "") %}
            {% if meant == "route-policy" or value | string | trim and (meant in access or meant in newer_access) %}
              {% set found.access = found.access + [label] %}
            {% else %}
              {% set found.unknown = found.unknown + [label] %}
            {% endif %}
          {% endif %}
        {% endfor %}
        {% if found.access and unenforced_access_control == "serve" %}
          {{ warn("the routes are open to everybody, because no loaded library enforces " ~ found.access | sort | join(", "),
              reason="InvalidValue", hint="enforce access control in the application, or set extraContext.unenforced_access_control to close") }}
        {% elif found.access %}
          {% set state.closed = true %}
          {{ warn("the routes are closed with 403, because no loaded library enforces " ~ found.access | sort | join(", "),
              reason="InvalidValue", severity="error",
              hint="load a library that enforces it, remove the annotation, or set extraContext.unenforced_access_control to serve") }}
        {% endif %}
        {% if found.foreign %}
          {{ warn("annotations of another ingress controller have no effect: " ~ found.foreign | sort | join(", "),
              hint="load the library for that controller, or remove them") }}
        {% endif %}
        {% if found.unknown %}
          {{ warn("unknown annotations have no effect: " ~ found.unknown | sort | join(", "), reason="InvalidValue",
              hint="docs/reference/annotations.md lists the keys" if annotation_vocabularies is defined
                else "load the library annotations, or use one of haptic.rs/" ~ known | join(", ")) }}
        {% endif %}
    # The certificates of an Ingress. A bad Secret affects only its own entry of spec.tls.
    ingress-tls:
      template: |
        {% for tls in spec.tls %}
          {% set field = "spec.tls[" ~ loop.index0 ~ "]" %}
          {% if tls | dig("secretName") %}
            {% set secret_name = namespace_name ~ "/" ~ tls.secretName %}
            {% set secret = resources.secrets.get_single(namespace_name, tls.secretName) if resources.secrets is defined else none %}
            {% if resources.secrets is undefined %}
              {{ warn(field ~ " has no effect, because the library ssl is not loaded", hint="add ssl to spec.libraryRefs") }}
            {% elif not secret %}
              {{ warn("Secret " ~ secret_name ~ " does not exist", reason="UnresolvedReference",
                  hint="create the Secret; until then its hosts get the default certificate") }}
            {% else %}
              {# An issuer may create the Secret empty and fill it once a challenge has passed through this Ingress. #}
              {% set placeholder = not (secret | dig("stringData", "tls.crt") or secret | dig("data", "tls.crt")) %}
              {% call try_part(field=field ~ " (Secret " ~ secret_name ~ ")", severity="warning" if placeholder else "error") %}
                {% set wanted = tls | dig("hosts") or ((spec | dig("rules") or []) | map("dig", "host") | select | list) %}
                {% set hosts = wanted | map("regex_search", host_pattern) | select | list %}
                {% if hosts | length < wanted | length %}
                  {{ warn(field ~ ": hosts that are not lower-case DNS names are skipped: " ~ wanted | reject("in", hosts) | join(", "),
                      reason="InvalidValue", severity="error", hint="fix the hosts") }}
                {% endif %}
                {% if hosts or not wanted %}
                  {% set pem = certificate(namespace_name ~ "_" ~ tls.secretName ~ ".pem",
                      secret | dig("stringData", "tls.crt") or ((secret | dig("data", "tls.crt") or "") | b64decode),
                      secret | dig("stringData", "tls.key") or ((secret | dig("data", "tls.key") or "") | b64decode),
                      keep_last=true) %}
                  {# Without any host, the names in the certificate apply. #}
                  {% if state | dig("options") is none and not (annotation_vocabularies is defined and hosts | select("startingwith", "*.") | list) %}
                    {{ crt_list_entry("https.crtlist", pem, sni=hosts) }}
                  {% else %}
                    {% with visible = [pem, hosts, spec, namespace_name] %}{% include "annotated-certificate" %}{% endwith %}
                  {% endif %}
                {% endif %}
              {% endcall %}
            {% endif %}
          {% endif %}
        {% endfor %}
    # Renders one Ingress, `item`. It prints nothing; it declares backends, map entries and certificates.
    # Each `ingress-*` snippet can be overridden on its own. It sees the variables and macros that are defined above its import.
    ingress:
      template: |
        {% set namespace_name = item.metadata.namespace %}
        {% set annotations = item | dig("metadata", "annotations") or {} %}
        {% set host_pattern = "^(?:\\*\\.)?(?:[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?\\.)*[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$" %}
        {% set state = namespace(closed=false, declared=[], policy={}, options=none, handled=[], extra_hosts={}, spec=item.spec,
            created=item.metadata.creationTimestamp | default("~")) %}
        {% if untrusted_tenants %}
          {% include "_ingress-owned-hosts" %}
        {% endif %}
        {% set spec = state.spec %}
        {# First, so that a protected Ingress is closed whichever later step fails. #}
        {% from "_ingress-guards" import restricting_keys, close_paths %}
        {% set is_restricted = (annotations or default_annotations) and restricting_keys(annotations) | trim %}
        {% if is_restricted %}
          {% call on_failure() %}{{ close_paths() }}{% endcall %}
        {% endif %}
        {% if annotation_vocabularies is defined %}
          {% include "annotated-options" %}
          {% if not is_restricted and (state.closed or state | dig("protected")) %}
            {% call on_failure() %}{{ close_paths() }}{% endcall %}
          {% endif %}
        {% endif %}
        {% if collected("_closed-Ingress", namespace_name, item.metadata.name) %}
          {% call on_failure() %}{{ close_paths() }}{% endcall %}
          {% set state.closed, state.policy, state.handled = true, {}, state.handled + ["haptic.rs/route-policy"] %}
        {% endif %}
        {% if annotations %}
          {% include "ingress-unhandled-annotations" %}
          {% include "ingress-policy" %}
        {% endif %}
        {% from "ingress-annotations" import balance, check, settings %}
        {% from "ingress-names" import shortened, name_of %}
        {% from "ingress-endpoints" import endpoint_servers %}
        {% from "ingress-service" import servers %}
        {% from "ingress-backend" import declare %}
        {% from "ingress-path" import route %}

        {% if state.options is none %}
          {% if state.closed %}
            {{ close_paths() }}
          {% endif %}
          {% include "ingress-rules" %}
        {% else %}
          {% include "annotated-ingress" %}
        {% endif %}
        {% if tls_passthrough is defined and tls_passthrough and not state.options | dig("canary") %}
          {% include "ingress-passthrough" %}
        {% endif %}
        {% if spec | dig("tls") and not state.policy | dig("passthrough") and not state.options | dig("canary") %}
          {% include "ingress-tls" %}
        {% endif %}
        {% if not untrusted_tenants and not state.options | dig("canary") %}
          {% include "_ingress-paths" %}
        {% endif %}
    # Declares the routes of an Ingress without options.
    ingress-rules:
      template: |
        {% set default_backend %}
        {% if spec | dig("defaultBackend") %}
          {% call try_part(field="spec.defaultBackend") %}
            {% set name = name_of(spec.defaultBackend) | trim %}
            {{ declare(name, spec.defaultBackend | dig("service")) }}
            {% if not spec | dig("rules") %}
              {{ map_entry("host-default.map", key="*", value=name) }}
            {% endif %}
            {{ name }}
          {% endcall %}
        {% endif %}
        {% endset %}
        {% for rule in spec | dig("rules") or [] %}
          {% set field = "spec.rules[" ~ loop.index0 ~ "]" %}
          {% set host = rule | dig("host") or "" %}
          {% if host and (host | length > 253 or not (host | regex_match(host_pattern))) %}
            {% call try_part(field=field) %}
              {{ fail("host is not a lower-case DNS name: " ~ host, reason="InvalidValue", hint="fix spec.rules[].host") }}
            {% endcall %}
          {% else %}
            {% for path in rule | dig("http", "paths") or [] %}
              {% call try_part(field=field ~ ".http.paths[" ~ loop.index0 ~ "]") %}
                {{ route(host, path) }}
              {% endcall %}
            {% endfor %}
            {% if default_backend | trim %}
              {{ map_entry("host-default.map", key=host or "*", value=default_backend | trim) }}
            {% endif %}
          {% endif %}
        {% endfor %}
    # Reads the haptic.rs/ annotations into `balance`, `check` and `settings`, the body of every backend of the Ingress.
    ingress-annotations:
      template: |
        {% macro annotation(name, pattern, otherwise) %}
          {%- set value = annotations | dig("haptic.rs/" ~ name) %}
          {%- if value is none %}{{ otherwise }}
          {%- elif value | regex_match("^(?:" ~ pattern ~ ")$") %}{{ value }}
          {%- else %}{{ fail("annotation haptic.rs/" ~ name ~ " is not valid: it must match " ~ pattern,
              reason="InvalidValue", hint="fix or remove the annotation") }}
          {%- endif %}
        {%- endmacro %}

        {% macro timeout(name) %}
          {%- set value = annotation(name, "[0-9]{1,9}(?:us|ms|s|m|h|d)?", "") | trim %}
          {%- if value | regex_match("[0-9]$") %}
            {#- HAProxy counts milliseconds and nginx seconds. A bare response timeout below 1000 is almost certainly meant as seconds. #}
            {%- set unit = "s" if name == "timeout-server" and value | int < 1000 else "ms" %}
            {{- warn("annotation haptic.rs/" ~ name ~ " has no unit and is read as " ~ value ~ unit, reason="InvalidValue",
                hint="add a unit: ms, s, m or h") }}
            {{- value }}{{ unit }}
          {%- else %}{{ value }}
          {%- endif %}
        {%- endmacro %}

        {% set balance = "roundrobin" %}
        {% set check = annotations | dig("haptic.rs/check") == "true" or none %}
        {# Annotations apply to every path, so a bad one fails the whole Ingress. A closed Ingress must keep its routes. #}
        {% if annotations and not state.closed %}
          {% set balance = annotation("load-balance", "roundrobin|leastconn|random|first|source|uri", "roundrobin") | trim %}
          {% if annotations | dig("haptic.rs/check") not in [none, "true", "false"] %}
            {{ warn("annotation haptic.rs/check is neither true nor false and is read as false", reason="InvalidValue",
                hint="write true or false") }}
          {% endif %}
        {% endif %}
        {% set settings %}
          {% if annotations and not state.closed %}
            {% if annotations | dig("haptic.rs/timeout-server") %}
              timeout server {{ timeout("timeout-server") }}
            {% endif %}
            {% if annotations | dig("haptic.rs/timeout-connect") %}
              timeout connect {{ timeout("timeout-connect") }}
            {% endif %}
            {% if annotations | dig("haptic.rs/request-header") %}
              http-request set-header X-Haptic-Note {{ annotations["haptic.rs/request-header"] | log_format }}
            {% endif %}
            {% if annotations | dig("haptic.rs/backend-snippet") %}
              {% if untrusted_tenants %}
                {{ fail("the setting untrusted_tenants does not allow haptic.rs/backend-snippet", hint="remove the annotation") }}
              {% endif %}
              {{ annotations["haptic.rs/backend-snippet"] | raw }}
            {% endif %}
          {% endif %}
        {% endset %}
    # Reads the annotations for redirects, HSTS, passthrough and the backend's protocol into `state.policy`.
    ingress-policy:
      template: |
        {% set name = "[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?" %}
        {% for key, annotation, pattern in [
            ["redirect", "haptic.rs/https-redirect", "true|false"],
            ["hsts", "haptic.rs/hsts", "false|max-age=[0-9]{1,10}(?:; ?includeSubDomains)?(?:; ?preload)?"],
            ["protocol", "haptic.rs/backend-protocol", "http|https|h2c|h2|grpc|grpcs"],
            ["ca", "haptic.rs/backend-ca-secret", name],
            ["client", "haptic.rs/backend-client-secret", name],
            ["server_name", "haptic.rs/backend-server-name", name],
            ["passthrough", "haptic.rs/tls-passthrough", "true|false"]] if annotation in annotations and not state.closed %}
          {% set value = annotations[annotation] %}
          {% if not value | regex_match("^(?:" ~ pattern ~ ")$") %}
            {{ fail("annotation " ~ annotation ~ " is not valid: it must match " ~ pattern, hint="fix or remove the annotation") }}
          {% elif key != "passthrough" or value == "true" %}
            {% set state.policy = dict(state.policy, **{key: value}) %}
          {% endif %}
        {% endfor %}
        {% if "passthrough" in state.policy and not (tls_passthrough is defined and tls_passthrough) %}
          {{ fail("annotation haptic.rs/tls-passthrough is not enabled", hint="load the library ssl and set extraContext.tls_passthrough") }}
        {% endif %}
    # Claims the TLS connections of every host, so that a newer Ingress cannot divert them with passthrough.
    ingress-passthrough:
      template: |
        {% set rules = spec | dig("rules") or [] %}
        {% if "passthrough" not in state.policy %}
          {% set hosts = namespace(all=rules | map("dig", "host") | list) %}
          {% for tls in spec | dig("tls") or [] %}
            {% set hosts.all = hosts.all + (tls | dig("hosts") or []) %}
          {% endfor %}
          {% for host in hosts.all | select | unique if host | length <= 253 and host | regex_match(host_pattern) %}
            {{ map_entry("tls-hosts.map", key=host, value="haptic-terminate") }}
          {% endfor %}
        {% else %}
          {% set ignored = (annotations | map("regex_search", "^haptic\\.rs/(?:backend-.*|timeout-.*|request-header|hsts|https-redirect)$")
              | select | sort) + (["spec.tls"] if spec | dig("tls") and spec.tls | map("dig", "secretName") | select | list else [])
              + (["spec.defaultBackend"] if spec | dig("defaultBackend") else []) %}
          {% if ignored %}
            {{ warn("these have no effect with TLS passthrough: " ~ ignored | join(", "), hint="remove them") }}
          {% endif %}
          {% for rule in rules %}
            {% call try_part(field="spec.rules[" ~ loop.index0 ~ "]") %}
              {% set paths = rule | dig("http", "paths") or [] %}
              {% if not rule | dig("host") or paths | length != 1 or (paths[0] | dig("path") or "/") != "/" or not paths[0].backend | dig("service") %}
                {{ fail("TLS passthrough needs a host, and exactly one path / with a Service", hint="paths are encrypted, so use one rule for each host") }}
              {% endif %}
              {% set name = name_of(paths[0].backend) | trim ~ ":tls" %}
              {% call backend(name, from="haptic-tcp", mode="tcp", balance=balance, hash_type="consistent" if balance == "source" else none) %}
                {{ servers(paths[0].backend.service, mode="tcp", options=state.server_options | default({})) }}
              {% endcall %}
              {{ map_entry("tls-hosts.map", key=rule.host, value=name) }}
            {% endcall %}
          {% endfor %}
        {% endif %}
    # `name_of(ref)` prints the HAProxy backend name for a backend of the Ingress.
    ingress-names:
      template: |
        {# Kubernetes allows longer names than HAProxy's runtime API does. #}
        {% macro shortened(name) %}
          {{- name if name | length <= 250 else name[:200] ~ "_" ~ (name | sha256)[:32] }}
        {%- endmacro %}

        {% macro name_of(ref) %}
          {%- if state.closed %}haptic-closed
          {%- elif not ref | dig("service") %}
            {{- fail("a backend of an Ingress must be a Service", reason="InvalidValue", hint="set backend.service") }}
          {%- else %}
            {%- set parts = [namespace_name, item.metadata.name, ref.service.name,
                ref.service | dig("port", "name") or ref.service | dig("port", "number")] %}
            {%- if parts | join("_") | length > 246 %}
              {#- Logs and metrics split the name, so only the Ingress's part is shortened. #}
              {%- set parts = [parts[0], parts[1][:67] ~ "-" ~ (parts[1] | sha256)[:32]] + parts[2:] %}
            {%- endif %}
            {{- shortened(parts | join("_")) }}
          {%- endif %}
        {%- endmacro %}
    # `endpoint_servers(ref, service, service_port, options)` declares one server for each endpoint of a Service port.
    ingress-endpoints:
      template: |
        {% macro endpoint_servers(ref, service, service_port, options={}) %}
          {% set slices = resources.endpointslices.fetch(namespace_name, ref.name) %}
          {% set options = dict({"check": check}, **options) %}
          {% if slices | length > 1 %}
            {# A pod of a dual-stack Service is in a slice of each family. It is one server, of the primary family. #}
            {% set slices = slices | sort(attribute="addressType", reverse=service | dig("spec", "ipFamilies") == ["IPv6", "IPv4"]) %}
          {% endif %}
          {% set seen = namespace(ready=false, port=false) %}
          {% for slice in slices %}
            {% for endpoint in slice | dig("endpoints") or [] %}
              {% if endpoint | dig("conditions", "ready") in [none, true] %}
                {% set seen.ready = true %}
              {% endif %}
            {% endfor %}
          {% endfor %}
          {% for slice in slices if slice | dig("addressType") in ["IPv4", "IPv6"] %}
            {% for port in slice | dig("ports") or []
                if port | dig("port") is not none and port | dig("protocol") in [none, "TCP"] and (port | dig("name") or "") == (service_port | dig("name") or "") %}
              {% set seen.port = true %}
              {% for endpoint in slice | dig("endpoints") or [] if endpoint | dig("addresses") %}
                {% set ready = endpoint | dig("conditions", "ready") in [none, true] %}
                {% set serving = endpoint | dig("conditions", "serving") in [none, true] %}
                {% set terminating = endpoint | dig("conditions", "terminating") == true %}
                {% set address = endpoint.addresses[0] %}
                {% set name = endpoint | dig("targetRef", "name") or (address ~ "-" ~ port.port) %}
                {% if name | length > 250 %}
                  {% set name = shortened(name) %}
                {% endif %}
                {% if ready %}
                  {{ server(name, address, port.port, weight=server_weight, merge=true, **options) }}
                {% elif terminating and serving and not seen.ready %}
                  {# No endpoint is ready, so terminating endpoints that still serve keep getting traffic. #}
                  {{ server(name, address, port.port, weight=server_weight, merge=true, **options) }}
                {% elif terminating %}
                  {# Drains the endpoint: open connections finish, and it gets no new ones. #}
                  {{ server(name, address, port.port, weight=server_weight, merge=true, disabled=true, **options) }}
                {% endif %}
              {% endfor %}
            {% endfor %}
          {% endfor %}
          {% if seen.ready and not seen.port %}
            {% set wanted = service_port | dig("name") or "" %}
            {% set meant = wanted | closest_name([] | chain(*slices | map("dig", "ports") | select | list) | map("dig", "name") | select | reject("eq", wanted) | list) %}
            {{ warn("no IPv4 or IPv6 EndpointSlice of Service " ~ namespace_name ~ "/" ~ ref.name ~ " has a TCP port "
                ~ ("named `" ~ wanted ~ "`" if wanted else "without a name") ~ ("; did you mean `" ~ meant ~ "`?" if meant else ""),
                reason="UnresolvedReference", hint="give the port the same name in the Service and its EndpointSlices; until then clients get 503") }}
          {% endif %}
        {% endmacro %}
    # Sets `target.options` to the server keywords for the protocol of `target.port`, or to none if a Secret is missing.
    ingress-protocol:
      template: |
        {% set policy = state.policy %}
        {% set by_port = {"https": "https", "wss": "https", "kubernetes.io/wss": "https", "h2c": "h2c", "kubernetes.io/h2c": "h2c",
            "http2": "h2c", "grpc": "h2c", "grpcs": "h2"} if use_app_protocol else {} %}
        {% set protocol = policy | dig("protocol") or by_port | dig((target.port | dig("appProtocol") or "") | lower) or "http" %}
        {% if protocol in ["https", "h2", "grpcs"] %}
          {% set name = policy | dig("server_name") or target.server_name %}
          {% set files = namespace(ca=none, client=none, missing=false) %}
          {% for key, field in [["ca", policy | dig("ca_key") or "ca.crt"], ["client", "tls.crt"]] if key in policy %}
            {% set reference = policy[key] if "/" in policy[key] else namespace_name ~ "/" ~ policy[key] %}
            {% set secret = resources.secrets.get_single(*reference.split("/")) if resources.secrets is defined else none %}
            {% set pem = secret | dig("stringData", field) or ((secret | dig("data", field) or "") | b64decode) %}
            {% set file_name = reference | replace("/", "_") ~ "_" ~ key ~ ("_tls" if key == "ca" and field != "ca.crt" else "") ~ ".pem" %}
            {% if not pem %}
              {% set files.missing = true %}
              {{ warn("Secret " ~ reference ~ " does not exist or has no " ~ field, reason="UnresolvedReference",
                  hint="create the Secret and load the library ssl; until then clients get 503") }}
            {% elif key == "ca" %}
              {% set files.ca = ca_file(file_name, pem) %}
            {% else %}
              {% set files.client = certificate(file_name, pem,
                  secret | dig("stringData", "tls.key") or ((secret | dig("data", "tls.key") or "") | b64decode), keep_last=true) %}
            {% endif %}
          {% endfor %}
          {% set target.options = none if files.missing else {"ssl": true, "sni": "str(" ~ name ~ ")", "check_sni": name if check or target.keywords | dig("check") else none,
              "alpn": "http/1.1" if protocol == "https" else "h2", "proto": none if protocol == "https" else "h2",
              "verify": "required" if files.ca else "none", "ca_file": files.ca, "verifyhost": name if files.ca else none,
              "crt": files.client} %}
        {% elif "ca" in policy or "client" in policy or "server_name" in policy %}
          {% set target.options = none %}
          {{ warn("the Ingress has TLS settings for its backends, but the protocol of Service " ~ namespace_name ~ "/" ~ target.name ~ " is " ~ protocol,
              reason="InvalidValue", severity="error", hint="set haptic.rs/backend-protocol to https, h2 or grpcs; until then clients get 503") }}
        {% elif protocol != "http" %}
          {% set target.options = {"proto": "h2"} %}
        {% endif %}
    # Declares the servers of an ExternalName Service. Each request waits for its address, so a new worker needs no warm-up, and
    # a slow name server delays no reload. The server without weight gets no traffic; it keeps the name in HAProxy's DNS cache.
    ingress-external-name:
      template: |
        {% set host = target.server_name %}
        {% set owner = host | regex_search("([^.]+)\\.(?:svc|pod)\\." ~ external_names.cluster_domain | replace(".", "\\.") ~ "$") %}
        {% if owner not in [none, namespace_name] and not (external_names.cross_namespace or dns_servers) %}
          {{ warn("Service " ~ namespace_name ~ "/" ~ target.name ~ " is an ExternalName for another namespace: " ~ host,
              reason="UnresolvedReference", hint="set extraContext.external_names.cross_namespace; until then clients get 503") }}
        {% elif not host | regex_match("^[a-z0-9_][a-z0-9._-]{0,252}$") %}
          {{ fail("the externalName of Service " ~ namespace_name ~ "/" ~ target.name ~ " is not a DNS name", hint="fix the Service") }}
        {% else %}
          {% set is_address = host | regex_match("^[0-9]+(?:\\.[0-9]+){3}$") %}
          {% if is_address %}
          http-request set-var(req.address) str({{ host }}),ipmask(32)
          {% else %}
          http-request do-resolve(req.address,haptic,{{ external_names.prefer }}) str({{ host }})
          {{ server("dns_cache", host, target.number, weight=0, resolve_prefer=external_names.prefer) }}
          {% endif %}
          http-request return status 503 default-errorfiles unless { var(req.address) -m found }
          {% if external_names.denied_networks %}
          {% set denied = file("external-name-denied.list", external_names.denied_networks | join("\n") ~ "\n") %}
          http-request return status 503 default-errorfiles if { var(req.address) -m ip -f {{ denied }} }
          {% endif %}
          http-request set-dst var(req.address)
          {% with port = "int(" ~ target.number ~ ")" %}{% include "_denied-destinations" %}{% endwith %}
          {{ server(target.name, "0.0.0.0", target.number, weight=server_weight, **target.options) }}
        {% endif %}
    # `servers(ref)` resolves a reference to a Service port and declares its servers, or a single one at `address`.
    ingress-service:
      template: |
        {% macro no_port(ref, wanted) %}
          {{ warn("Service " ~ namespace_name ~ "/" ~ ref.name ~ " has no port " ~ wanted ~ " for TCP", reason="UnresolvedReference",
              hint="use a port of the Service; until then clients get 503") }}
        {% endmacro %}

        {# An include inside a macro sees only the variables that the macro names. #}
        {% macro protocol_and_servers(ref, service, target, external, namespace_name=namespace_name, state=state, check=check) %}
          {% include "ingress-protocol" %}
          {% set target.options = none if target.options is none else dict(target.keywords, **target.options) %}
          {% if target.options is not none and external %}
            {% set target.options = dict(target.options, check=none) %}
            {% include "ingress-external-name" %}
          {% elif target.options is not none and target.address %}
            {{ server(target.name, target.address, target.number, weight=server_weight, **target.options) }}
          {% elif target.options is not none %}
            {{ endpoint_servers(ref, service, target.port, target.options) }}
          {% endif %}
        {% endmacro %}

        {% macro servers(ref, mode="http", options={}, address=none) %}
          {% set service = resources.services.get_single(namespace_name, ref.name) %}
          {% set wanted = ref | dig("port", "name") or ref | dig("port", "number") %}
          {% set matching = namespace(port=none) %}
          {% for port in service | dig("spec", "ports") or [] if port | dig("protocol") in [none, "TCP"] %}
            {% if matching.port is none and (port.port == wanted or port | dig("name") == wanted) %}
              {% set matching.port = port %}
            {% endif %}
          {% endfor %}
          {% set external = service | dig("spec", "type") == "ExternalName" %}
          {% set number = ref | dig("port", "number") if external and matching.port is none else matching.port | dig("port") %}
          {% if not service %}
            {{ warn("Service " ~ namespace_name ~ "/" ~ ref.name ~ " does not exist", reason="UnresolvedReference",
                hint="create the Service or fix the backend; until then clients get 503") }}
          {% elif not number %}
            {{ no_port(ref, wanted) }}
          {% elif external and mode == "tcp" %}
            {{ warn("Service " ~ namespace_name ~ "/" ~ ref.name ~ " is an ExternalName, which works only for HTTP",
                reason="UnresolvedReference", hint="use a Service with endpoints") }}
          {% elif not (external or address or state.policy or matching.port | dig("appProtocol")) or mode == "tcp" %}
            {{ endpoint_servers(ref, service, matching.port, options) }}
          {% else %}
            {% set target = namespace(name=ref.name, port=matching.port, number=number, options={}, keywords=options, address=address,
                server_name=(service | dig("spec", "externalName") or "") | lower | regex_replace("\\.$", "") if external
                  else ref.name ~ "." ~ namespace_name ~ ".svc") %}
            {{ protocol_and_servers(ref, service, target, external) }}
          {% endif %}
        {% endmacro %}
    # `declare(name, ref)` declares a backend, unless an earlier path of the Ingress has declared it.
    ingress-backend:
      template: |
        {% macro declare(name, ref) %}
          {% if "passthrough" in state.policy %}
            {# A client that sent another SNI name must connect again. #}
            {% call backend(name, from="haptic", balance="roundrobin") %}
              http-request return status 421
            {% endcall %}
            {{ map_entry("https-redirect.map", key=name, value="true") }}
          {% elif not state.closed and name not in state.declared %}
            {% call backend(name, from="haptic", balance=balance, hash_type="consistent" if balance in ["source", "uri"] else none) %}
              {% include "ingress-retries" %}
              {{ settings }}
              {{ servers(ref) }}
            {% endcall %}
            {% if "redirect" in state.policy %}
              {{ map_entry("https-redirect.map", key=name, value=state.policy.redirect) }}
            {% endif %}
            {% if "hsts" in state.policy %}
              {{ map_entry("hsts.map", key=name, value=state.policy.hsts) }}
            {% endif %}
          {% endif %}
        {% endmacro %}
    # `route(host, path)` declares the backend and the map entries of one path.
    ingress-path:
      template: |
        {% macro route(host, path) %}
          {% set text = encode_url_path(path | dig("path") or "/") %}
          {% if not text | regex_match("^/(?:[A-Za-z0-9._~!$&()*+,;=:@/^|\\[\\]\\\\-]|%[0-9A-Fa-f]{2})*$") %}
            {{ fail("a path must start with / and contain only URL path characters", reason="InvalidValue",
                hint="fix spec.rules[].http.paths[].path; write other characters as %XX") }}
          {% elif path.pathType == "ImplementationSpecific" and text | regex_match("[\\\\^$*()\\[\\]|]") %}
            {{ warn("path " ~ text ~ " looks like a pattern; it is taken literally, as a prefix", reason="InvalidValue") }}
          {% endif %}
          {% if normalize_paths is defined and normalize_paths %}
            {% set text = normalize_url_path(text) %}
          {% endif %}
          {% set name = name_of(path.backend) | trim %}
          {{ declare(name, path.backend | dig("service")) }}
          {% if path.pathType == "Exact" %}
            {{ map_entry("path-exact.map", key=[host, text], value=name) }}
          {% else %}
            {% set prefix = text | regex_replace("/+$", "") %}
            {% if prefix %}
              {{ map_entry("path-prefix-exact.map", key=[host, prefix], value=name) }}
            {% endif %}
            {{ map_entry("path-prefix.map", key=[host, prefix, "/"], value=name) }}
          {% endif %}
          {# Last, because an error above discards the backend. #}
          {% if name not in state.declared %}
            {% set state.declared = state.declared + [name] %}
          {% endif %}
        {% endmacro %}
  validationTests:
    ingress-prefix-matches-by-element:
      description: The prefix /foo matches /foo and /foo/x. A trailing slash in the rule is ignored.
      # Pinned, so that the operator's settings cannot fail the library's own tests.
      extraContext: {ingress_controller: haptic.rs/ingress, default_annotations: false}
      fixtures: &shop
        ingressclasses:
          - {metadata: {name: haptic-test}, spec: {controller: haptic.rs/ingress}}
        services:
          - {metadata: {namespace: shop, name: web}, spec: {ports: [{name: http, port: 80}]}}
        endpointslices:
          - metadata: {namespace: shop, name: web-1, labels: {kubernetes.io/service-name: web}}
            addressType: IPv4
            ports: [{name: http, port: 8080}]
            endpoints: [{addresses: [192.0.2.1], conditions: {ready: true}, targetRef: {kind: Pod, name: web-a}}]
        ingresses:
          - metadata: {namespace: shop, name: web}
            spec:
              ingressClassName: haptic-test
              rules:
                - host: test.example
                  http:
                    paths:
                      - {path: /foo/, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
                      - {path: /bar, pathType: Exact, backend: {service: {name: web, port: {number: 80}}}}
      assertions:
        # The defaults of an annotation library follow the backend as filters.
        - {type: contains, target: "map:path-prefix-exact.map", pattern: "\\Atest\\.example/foo shop_web_web_http(?:\\|.*)?\\n\\z"}
        - {type: contains, target: "map:path-prefix.map", pattern: "\\Atest\\.example/foo/ shop_web_web_http(?:\\|.*)?\\n\\z"}
        - {type: contains, target: "map:path-exact.map", pattern: "\\Atest\\.example/bar shop_web_web_80(?:\\|.*)?\\n\\z"}
        - {type: match_count, pattern: "backend shop_web_web_.*\\n  server web-a 192\\.0\\.2\\.1:8080 weight", expected: "2"}
    ingress-renders-the-same-twice:
      extraContext: {ingress_controller: haptic.rs/ingress}
      fixtures: *shop
      assertions:
        - {type: deterministic}
