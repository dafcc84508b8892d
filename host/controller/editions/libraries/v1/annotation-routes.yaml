# Turns the options of an Ingress into routes, policies and backends. docs/development/annotations.md describes the stages.
# An include inside a macro or a `call` block sees only the variables that the block names, so `visible` lists them.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: annotation-routes
spec:
  revision: "1"
  extraContext:
    affinity_cookie_key: haptic
  extraContextSchema:
    affinity_cookie_key:
      description: Is hashed with a pod's address to form affinity cookies. A private value keeps clients from guessing the addresses.
      type: string
      pattern: "^[A-Za-z0-9._-]{1,128}$"
  templateSnippets:
    defaults/30-affinity:
      template: |
        dynamic-cookie-key {{ affinity_cookie_key }}
    # Loaded from the start, so that selecting one of them needs no reload on HAProxy 3.4.
    backends/52-annotated:
      template: |
        {% for balance in ["roundrobin", "leastconn", "random", "first", "source", "uri", "hash var(txn.hash)"] %}
          {% for options in [{}, {"affinity-cookie": true}] %}
            {% call profile(from="haptic", balance=balance, hash_type="consistent" if balance | regex_match("^(?:source|uri|hash)") else none) %}
              {% with visible = [options] %}{% include "annotated-profile" %}{% endwith %}
            {% endcall %}
          {% endfor %}
        {% endfor %}
    # The backend settings for `options`. Only the first lines are part of the loaded profiles.
    annotated-profile:
      template: |
        {% include "route-policies-backend" %}
        {% if "affinity-cookie" in options %}
        cookie haptic-affinity insert indirect dynamic
        {% endif %}
        {% if "retry-on" in options %}
          {% set conditions = options["retry-on"] | reject("eq", "non-idempotent") | list %}
          {% if "429" in conditions and not haproxy.at_least(3, 2) %}
            {% set conditions = conditions | reject("eq", "429") | list %}
            {{ warn("HAProxy " ~ haproxy.version ~ " cannot retry after status 429", reason="UnsupportedAnnotation", hint="use HAProxy 3.2 or newer") }}
          {% endif %}
        retry-on {{ (conditions or ["none"]) | words }}
          {% if "non-idempotent" not in options["retry-on"] %}
        http-request disable-l7-retry if { method POST PATCH LOCK }
          {% endif %}
        {% else %}
          {% include "ingress-retries" %}
        {% endif %}
        {% if not haproxy.at_least(3, 4) %}
          {% for name in ["connect", "queue"] if name ~ "-timeout" in options %}
        timeout {{ name }} {{ options[name ~ "-timeout"] }}
          {% endfor %}
        {% endif %}
        {% if options.get("retries", 3) != 3 %}
        retries {{ options.retries }}
        {% endif %}
        {% if options.get("check") is not false and ("check-path" in options or "check-request" in options) %}
          {% set request = options.get("check-request") or ["GET", options["check-path"]] %}
        option httpchk {{ request[0] }} {{ request[1] | literal }}
        {% endif %}
        {% if "check-timeout" in options %}
        timeout check {{ options["check-timeout"] }}
        {% endif %}
    # Tells the other Ingresses of the namespace about this one's hosts, its client CA and its canaries.
    annotated-host-facts:
      template: |
        {% set options, rules = result.summary.options, item | dig("spec", "rules") or [] %}
        {% set hosts = rules | map("dig", "host") | select | unique | list %}
        {% if options.get("canary") %}
          {% set protection = namespace(options={}) %}
          {% for name in result.summary.own if name | regex_match("-list$|-block$|^(?:basic-auth-secret|auth-url|default-auth|client-(?:ca-secret|certificate|subject-pattern))$") %}
            {% set protection.options = dict(protection.options, **{name: options[name]}) %}
          {% endfor %}
          {% if protection.options %}
            {% set protection.options = dict(protection.options, satisfy=options.get("satisfy", "all")) %}
          {% endif %}
          {% if "client-ca-secret" in protection.options %}
            {% set protection.options = dict({"client-certificate": "required"}, **protection.options) %}
          {% endif %}
          {% set annotations, state = item.metadata.annotations, namespace(closed=result.closed, handled=result.handled) %}
          {% include "ingress-unhandled-annotations" %}
          {% from "annotated-references" import find_service_keys %}
          {% for rule in rules if not state.closed %}
            {% for path in rule | dig("http", "paths") or [] if path | dig("backend", "service") %}
              {% set out = namespace() %}
              {{ find_service_keys(out, path.backend.service.name) }}
              {% if out.restricts %}
                {{ warn("the canary gets no requests, because Service " ~ path.backend.service.name ~ " has its own access control",
                    reason="UnsupportedAnnotation", hint="move those annotations to the main Ingress") }}
              {% else %}
                {{ emit("ingress-hosts", key=[namespace_name, rule | dig("host") or ""], value={"canary": item.metadata.name, "options": options,
                    "protection": protection.options, "path": path | dig("path") or "/", "service": path.backend.service}) }}
              {% endif %}
            {% endfor %}
          {% endfor %}
        {% else %}
          {% for host in hosts %}
            {{ emit("ingress-host-names", key=[namespace_name, host, "rule"]) }}
          {% endfor %}
          {% for alias in options.get("host-aliases") or [] if hosts %}
            {{ emit("ingress-aliases", key=[namespace_name, hosts[0], alias]) }}
          {% endfor %}
          {% for tls in item | dig("spec", "tls") or [] %}
            {% for host in (tls | dig("hosts") or hosts) | select("string") %}
              {{ emit("ingress-host-names", key=[namespace_name, host, "tls"]) }}
            {% endfor %}
          {% endfor %}
          {% if "client-ca-secret" in options and options.get("client-certificate") != "off" %}
            {% from "annotated-references" import read_client_ca %}
            {% set out = namespace() %}
            {{ read_client_ca(out, options["client-ca-secret"]) }}
            {% for host in hosts + (options.get("host-aliases") or []) if out.ca %}
              {{ emit("ingress-hosts", key=[namespace_name, host], value={"ca": options["client-ca-secret"]}) }}
              {% if host | regex_match("^[a-z0-9][a-z0-9.-]{0,252}$") %}
                {{ emit("ingress-ca-hosts", key=host | regex_replace("^[^.]*", "*"),
                    value={"host": host, "namespace": namespace_name, "created": item.metadata.creationTimestamp | default("~")}) }}
              {% endif %}
            {% endfor %}
          {% endif %}
        {% endif %}
    # Macros that resolve references. They return their results in the namespace `out`, and report why they have none.
    annotated-references:
      template: |
        {# A reference is the operator's own if `option` has its default value. #}
        {% macro permit(out, kind, reference, option) %}
          {% set owner = reference.partition("/")[0] %}
          {% set shared = shared_secrets if kind == "Secret" else shared_services + (["*"] if external_names.cross_namespace else []) %}
          {% set out.permitted = owner == namespace_name or "*" in shared or reference in shared or owner ~ "/*" in shared
              or (collected("annotation-defaults") | first).get(option) == (out | dig("given") or reference) %}
          {% if not out.permitted %}
            {{ warn("an annotation refers to " ~ kind ~ " " ~ reference ~ " in another namespace", reason="ReferenceNotPermitted",
                severity="error", hint="use one in the namespace of the Ingress, or add it to the setting shared_" ~ kind | lower ~ "s") }}
          {% endif %}
        {% endmacro %}

        {# Sets `out.annotations` to the keys of a Service that a table reads, and `out.restricts` if one is for access control. #}
        {% macro find_service_keys(out, service) %}
          {% set out.annotations, out.restricts = {}, false %}
          {% for full, value in (resources.services.get_single(namespace_name, service) | dig("metadata", "annotations") or {}) | items %}
            {% set prefix, _, name = full.rpartition("/") %}
            {% for vocabulary in annotation_vocabularies.values() if vocabulary["keys"] | dig(name, "service")
                and prefix ~ "/" in vocabulary.prefixes + (vocabulary | dig("fallback_prefixes") or []) %}
              {% set out.annotations, out.restricts = dict(out.annotations, **{full: value}), out.restricts or vocabulary["keys"] | dig(name, "access") %}
            {% endfor %}
          {% endfor %}
        {% endmacro %}

        {# Sets `out.data` to the Secret's keys with their text, or to none. #}
        {% macro read_secret(out, reference, option) %}
          {{ permit(out, "Secret", reference, option) }}
          {% set secret = resources.secrets.get_single(*reference.split("/")) if out.permitted and resources.secrets is defined else none %}
          {% set out.data = dict(secret | dig("stringData") or {}) if secret else none %}
          {% for key, value in (secret | dig("data") or {}) | items if key not in out.data %}
            {% set out.data = dict(out.data, **{key: value | b64decode(invalid="?")}) %}
          {% endfor %}
          {% if out.permitted and not secret %}
            {{ warn("Secret " ~ reference ~ " does not exist", reason="UnresolvedReference", hint="create the Secret, and load the library ssl") }}
          {% endif %}
        {% endmacro %}

        {# Sets `out.ca` to PEM text or to none, and `out.crl` likewise. #}
        {% macro read_client_ca(out, reference) %}
          {{ read_secret(out, reference, "client-ca-secret") }}
          {% set out.ca, out.crl = out.data | dig("ca.crt"), out.data | dig("ca.crl") %}
          {% set problem = out.ca | ca_error or ("ca.crl is not PEM" if out.crl and "-----END X509 CRL-----" not in out.crl else none) %}
          {% if out.data is not none and problem %}
            {% set out.ca = none %}
            {{ warn("Secret " ~ reference ~ " cannot verify client certificates: " ~ problem, reason="UnresolvedReference",
                hint="store the CA certificates as PEM under ca.crt") }}
          {% endif %}
        {% endmacro %}

        {# Sets `out.backend` to a backend for NAMESPACE/NAME[:PORT] that all Ingresses share, or to none. #}
        {% macro share_service(out, reference, option, protocol="http") %}
          {% set name, _, wanted = reference.partition(":") %}
          {{ permit(out, "Service", name, option) }}
          {% set service = resources.services.get_single(*name.split("/")) if out.permitted else none %}
          {% set out.backend = none %}
          {% for port in service | dig("spec", "ports") or [] if port | dig("protocol") in [none, "TCP"] %}
            {% if out.backend is none and wanted in ["", port.port | string, port | dig("name")] %}
              {% set out.backend = name | replace("/", "_-_") ~ "_" ~ port.port ~ ":" ~ protocol %}
              {{ emit("annotation-services", key=name.split("/") + [port.port, protocol]) }}
            {% endif %}
          {% endfor %}
          {% if out.permitted and out.backend is none %}
            {{ warn("Service " ~ name ~ (" has no port " ~ wanted ~ " for TCP" if service else " does not exist"), reason="UnresolvedReference",
                hint="create the Service or fix the annotation") }}
          {% endif %}
        {% endmacro %}

        {# Sets `out.destination` for the requests to a URL, or to none. A Service's name needs no DNS. #}
        {% macro locate(out, option, url, hosts) %}
          {% set scheme = url | regex_search("^(https?)://") %}
          {% set authority = url | regex_search("^https?://((?:\\$\\{?(?:http_host|best_http_host|host|server_name)\\b\\}?|[A-Za-z0-9._-]+|\\[[0-9A-Fa-f:]+\\])"
              ~ "(?::[0-9]{1,5})?)(?:[/?]|\\$\\{?(?:request_)?uri\\b|$)") or "" %}
          {% set port = (authority | regex_search(":([0-9]+)$") or (443 if scheme == "https" else 80)) | int %}
          {% set name = "$host" if "$" in authority else authority | lower | regex_replace(":[0-9]+$", "") | trim("[].") %}
          {% set domain = "(?:\\." ~ external_names.cluster_domain | replace(".", "\\.") ~ ")?$" %}
          {% set labels = name.split(".") %}
          {% set service = name | regex_search("([^.]+\\.[^.]+)\\.(?:svc|pod)" ~ domain)
              or (name if labels | length == 2 and resources.services.get_single(labels[1], labels[0]) else none)
              or (name ~ "." ~ namespace_name if labels | length == 1 and resources.services.get_single(namespace_name, name) else none) %}
          {% set out.given, out.permitted, out.backend, out.destination = url, true, none, none %}
          {% if not authority or port < 1 or port > 65535 %}
            {% set out.permitted = false %}
            {{ warn("the " ~ option ~ " `" ~ url | regex_replace("//[^/]*@", "//***@") ~ "` is invalid; expected http:// or https://, then a DNS name, an address or $host, and a path",
                reason="InvalidValue", severity="error", hint="fix the annotation") }}
          {% elif name == "$host" and ("" in hosts or hosts | map("regex_match", "\\.(?:svc|pod)" ~ domain ~ "|" ~ domain[:-2] ~ "$") | max) %}
            {% set out.permitted = false %}
            {{ warn("the " ~ option ~ " uses $host, but the Ingress has a rule without a host or for a name inside the cluster",
                reason="InvalidValue", severity="error", hint="write the host name into the URL; otherwise clients could choose the server") }}
          {% elif service and name | regex_match("^[^.]+(?:\\.[^.]+(?:\\.svc" ~ domain ~ ")?)?$") %}
            {{ share_service(out, service.split(".") | reverse | join("/") ~ ":" ~ port, option, scheme) }}
          {% elif service %}
            {{ permit(out, "Service", service.split(".") | reverse | join("/"), option) }}
          {% endif %}
          {% if out.permitted %}
            {% set address = "127.0.0.1" if name == "localhost" else name if name | regex_match("^[0-9.]+$|:") else none %}
            {% set name = name ~ "." ~ external_names.cluster_domain if name is endingwith(".svc") else name %}
            {% set out.destination = {"host": authority | regex_replace("^\\$[^:]*", "$${host}"), "path": url[(scheme | length) + 3 + (authority | length):]} %}
            {% set out.destination = dict(out.destination, backend=out.backend) if out.backend else dict(out.destination, name=name, port=port,
                backend="haptic-remote-tls" if scheme == "https" else "haptic-remote", **({"address": address} if address else {})) %}
          {% endif %}
        {% endmacro %}
    units/60-annotation-services:
      template: |
        {{ render_each("annotation-service", collected_keys("annotation-services")) }}
    annotation-service:
      template: |
        {% set namespace_name, check, state = item[0], none, namespace(policy={"protocol": item[3]}) %}
        {% from "ingress-names" import shortened %}
        {% from "ingress-endpoints" import endpoint_servers %}
        {% from "ingress-service" import servers %}
        {% call backend(item[0] ~ "_-_" ~ item[1] ~ "_" ~ item[2] ~ ":" ~ item[3], from="haptic", balance="roundrobin") %}
          {% include "ingress-retries" %}
          {{ servers({"name": item[1], "port": {"number": item[2]}}) }}
        {% endcall %}
    # Sets `state.options` unless the Ingress is plain, and `state.closed`. The snippet `ingress` calls it first.
    annotated-options:
      template: |
        {% set found = namespace(summary=collected("ingress-options", namespace_name, item.metadata.name) | first | default(none), checked=false) %}
        {% if found.summary is none and (annotations or annotation_vocabularies | length > 1 or default_annotations) %}
          {# The reader has failed, or the configuration selects its Ingresses itself. #}
          {% set result, found.summary = namespace(), {"options": {}, "closed": true, "handled": annotations | list, "own": []} %}
          {% call try_part(field="metadata.annotations") %}
            {% with visible = [result, item, namespace_name, found], source = annotations, origin = "ingress" %}
              {% include "annotations-read" %}
              {% include "annotations-merge" %}
            {% endwith %}
            {% set found.summary = result.summary %}
          {% endcall %}
        {% endif %}
        {% if found.summary %}
          {% set state.options, state.closed, state.handled, state.own = found.summary.options, found.summary.closed, found.summary.handled, found.summary.own %}
        {% endif %}
        {% for rule in spec | dig("rules") or [] if state.options is none %}
          {% if collected("ingress-hosts", namespace_name, rule | dig("host") or "") %}
            {% set result = namespace() %}
            {% with source = annotations, origin = "quiet", service_keys = [] %}
              {% include "annotations-read" %}
            {% endwith %}
            {% set state.options = result.options %}
          {% endif %}
        {% endfor %}
        {% set options = state.options or {} %}
        {% set state.protected = options.get("default-auth") or options.get("client-certificate") in ["required", "optional"]
            or options | map("regex_match", "^(?:allow|deny)-list$|-block$|^(?:basic-auth-secret|auth-url|client-ca-secret|client-subject-pattern)$") | select | list %}
        {% if annotation_vocabularies | length > 1 %}
          {% from "annotated-references" import find_service_keys %}
          {% for rule in (spec | dig("rules") or []) + [{"http": {"paths": [{"backend": spec | dig("defaultBackend")}]}}] %}
            {% for name in (rule | dig("http", "paths") or []) | map("dig", "backend", "service", "name") | select %}
              {{ find_service_keys(found, name) }}
              {% set state.protected = state.protected or found.restricts %}
            {% endfor %}
          {% endfor %}
        {% endif %}
        {% if (annotations | dig("haptic.rs/backend-snippet") or "") | regex_match("\\b(?:deny|reject|tarpit|silent-drop|auth)\\b") %}
          {% set state.protected, state.options = true, state.options or {} %}
        {% endif %}
        {% set protected = state.protected %}
        {% if protected and not state.closed and annotations | select("startingwith", "haptic.rs/") | list %}
          {# An error in these snippets would skip the Ingress, and its requests would reach the routes of another. #}
          {% call try_part(field="metadata.annotations") %}
            {% with visible = [annotations, state, found] %}
              {% include "ingress-policy" %}
              {% include "ingress-annotations" %}
            {% endwith %}
            {% set found.checked = true %}
          {% endcall %}
          {% set state.closed = not found.checked %}
        {% endif %}
        {% if options.get("tls-passthrough") and not state.closed %}
          {% if protected or not (tls_passthrough is defined and tls_passthrough) %}
            {% set state.closed = true %}
            {{ warn("TLS passthrough " ~ ("cannot enforce access control" if protected else "is not enabled"), reason="InvalidValue", severity="error",
                hint="remove one of the two" if protected else "load the library ssl and set extraContext.tls_passthrough") }}
          {% else %}
            {% set state.policy, state.options = {"passthrough": "true"}, none %}
            {% if options.get("proxy-protocol", "off") != "off" %}
              {% set state.server_options = {"send_proxy" ~ ("" if options["proxy-protocol"] == "v1" else "_v2"): true} %}
            {% endif %}
            {% set ignored = state.own | reject("in", ["tls-passthrough", "proxy-protocol", "https-redirect"]) | reject("startingwith", "nginx-") | sort %}
            {% if ignored %}
              {{ warn("these options have no effect with TLS passthrough: " ~ ignored | join(", "), reason="IgnoredAnnotation", hint="remove their annotations") }}
            {% endif %}
          {% endif %}
        {% endif %}
        {% if state.closed %}
          {% set state.options, state.policy = state.options or {}, {} %}
        {% endif %}
    # Renders the routes of an Ingress that has options. It sees the variables and macros of the snippet `ingress`.
    annotated-ingress:
      template: |
        {% set options, rules = dict(state.options), spec | dig("rules") or [] %}
        {% set hosts = rules | map("dig", "host") | map("default", "", true) | unique | list if rules else [""] %}
        {% if options.get("canary") %}
          {% include "annotated-canary" %}
        {% else %}
          {% set first_host = hosts | select | first | default(none) %}
          {% set ingress = namespace(aliases=[], claimed=[], roots=[], closed=false, services={}) %}
          {% for alias in options.get("host-aliases") or [] if first_host and alias not in hosts %}
            {% if not collected_keys("ingress-host-names", namespace_name, alias, "rule")
                and collected("ingress-host-owners", alias) | first | default(namespace_name) == namespace_name %}
              {% set ingress.aliases = ingress.aliases + [alias] %}
            {% endif %}
          {% endfor %}
          {% from "annotated-references" import permit, read_secret, read_client_ca, share_service, locate %}
          {% from "routing-macros" import route_target %}
          {% set shared = namespace(closed=state.closed) %}
          {% include "annotated-policy" %}
          {% include "annotated-rules" %}
          {% include "annotated-hosts" %}
          {% for host in hosts + ingress.aliases if (state.protected or shared.closed) and (not host or host | regex_match(host_pattern)) %}
            {{ map_entry("decoded-hosts.map", key=host or "*", value="true", guard=true) }}
          {% endfor %}
          {% if shared.closed or ingress.closed %}
            {{ warn("routes are closed with 403, because their access control cannot be enforced", reason="RouteClosed",
                hint="fix the other findings of this Ingress") }}
          {% endif %}
        {% endif %}
    # Fills `shared` with what `options` mean for every path. Any error closes the paths.
    annotated-policy:
      template: |
        {% set shared.policy, shared.filters, shared.backends, shared.request, shared.fallback = {}, {}, [], [], none %}
        {% if not shared.closed %}
          {% set completed %}
            {% call try_part(field="metadata.annotations") %}
              {% with visible = [options, shared, namespace_name, permit, read_secret, read_client_ca, share_service, locate, hosts],
                  hosts = hosts + ingress.aliases %}
                {% include "annotated-access" %}
                {% include "annotated-traffic" %}
              {% endwith %}
              completed
            {% endcall %}
          {% endset %}
          {% set shared.closed = shared.closed or "completed" not in completed %}
        {% endif %}
    # The main Ingress declares the routes and the canary's backend, so that its policy applies to both.
    annotated-canary:
      template: |
        {% set main = namespace(paths=[]) %}
        {% for other in resources.ingresses.fetch(namespace_name)
            if not (collected("ingress-options", namespace_name, other.metadata.name) | first | default(none)) | dig("options", "canary") %}
          {% for rule in other | dig("spec", "rules") or [] if (rule | dig("host") or "") in hosts %}
            {% for path in rule | dig("http", "paths") or [] %}
              {% set main.paths = main.paths + [(rule | dig("host") or "") ~ (path | dig("path") or "/")] %}
            {% endfor %}
          {% endfor %}
        {% endfor %}
        {% for rule in rules %}
          {% for path in rule | dig("http", "paths") or [] %}
            {% set name = (rule | dig("host") or "") ~ (path | dig("path") or "/") %}
            {% set first = collected("ingress-hosts", namespace_name, rule | dig("host") or "") | selectattr("canary")
                | selectattr("path", "eq", path | dig("path") or "/") | first | default(none) %}
            {% if name not in main.paths %}
              {{ warn("the canary for " ~ name ~ " has no effect, because no other Ingress of the namespace has that host and path",
                  reason="UnresolvedReference", hint="create the main Ingress") }}
            {% elif first is none %}
              {{ warn("the canary for " ~ name ~ " gets no requests", reason="RouteClosed", hint="fix the other findings, and use a Service") }}
            {% elif first.canary != item.metadata.name %}
              {{ warn(name ~ " already has the canary " ~ namespace_name ~ "/" ~ first.canary, reason="RouteConflict", severity="error",
                  hint="use one canary for each path") }}
            {% endif %}
          {% endfor %}
        {% endfor %}
        {% if spec | dig("defaultBackend") %}
          {{ warn("spec.defaultBackend of a canary has no effect", reason="IgnoredAnnotation", hint="use a rule") }}
        {% endif %}
    # Adds what is the same for all paths to `shared.policy` and `shared.filters`. A route without a policy calls no Lua.
    annotated-traffic:
      template: |
        {% set rates = namespace(all=[]) %}
        {% for count, period, burst in options.get("rate-limit") or [] if count %}
          {% set rates.all = rates.all + [[period * 1000 // count, 1] | max ~ ":" ~ burst] %}
        {% endfor %}
        {% set replace = {"location": options.get("replace-location"), "path": options.get("replace-cookie-path"), "domain": options.get("replace-cookie-domain")} %}
        {% set shared.policy = dict(shared.policy, silent=options.get("access-log") is false, bandwidth=options.get("bandwidth-limit") or none,
            replace_path=options.get("replace-path"),
            replace=dict(replace, variables=replace | tojson | regex_findall("\\$\\{?([A-Za-z_][A-Za-z0-9_]*)") | map("lower") | list)
              if replace.values() | select | list else none,
            limits={"rates": rates.all | join(",") or none, "connections": options.get("connection-limit") or none,
              "status": options.get("limit-status", 429), "exempt": (options.get("limit-exempt") or []) | join(",") or none}
              if rates.all or options.get("connection-limit") else none) %}
        {% set shared.filters = {"body": options.get("max-body-size") or none, "hsts": options.get("hsts") if options.get("hsts") != "false" or hsts else none} %}
        {% if options.get("cors") %}
          {% set shared.filters = dict(shared.filters, cors=[] if "cors-origin-pattern" in options else options.get("cors-origins", ["*"]),
              cors_pattern=options.get("cors-origin-pattern"), cors_mode="pass" if options.get("cors-preflight") is false else "options",
              cors_methods=options.get("cors-methods", ["*"]), cors_headers=options.get("cors-headers", ["*"]), cors_expose=options.get("cors-expose"),
              cors_credentials="true" if options.get("cors-credentials") else none,
              cors_max_age=options["cors-max-age"] // 1000 if "cors-max-age" in options else none) %}
        {% endif %}
        {% if "fallback-service" in options %}
          {% set out = namespace(given=options["fallback-service"]) %}
          {{ share_service(out, options["fallback-service"], "fallback-service") }}
          {% set shared.fallback, shared.backends = out.backend, shared.backends + [out.backend] %}
        {% elif options.get("error-statuses") %}
          {{ warn("the backend's errors are not replaced, because no Service has the error pages", reason="IgnoredAnnotation",
              hint="set haptic.rs/fallback-service or a default backend, on the Ingress or in the setting default_annotations") }}
        {% endif %}
        {% if "mirror-url" in options %}
          {% set out = namespace() %}
          {{ locate(out, "mirror-url", options["mirror-url"], hosts) }}
          {% if out.destination %}
            {% set shared.policy = dict(shared.policy, mirror=dict(out.destination, host=options.get("mirror-host", out.destination.host),
                path=out.destination.path or "$request_uri", body="" if options.get("mirror-body") is false else "body")) %}
            {% set shared.filters, shared.backends = dict(shared.filters, mirror="1000000:" ~ out.destination.backend), shared.backends + [out.backend] %}
          {% endif %}
        {% endif %}
    # `declare_backend(out, ref, options)` declares a backend and sets `out.backend`. HAProxy cannot change a backend's settings
    # at run time, so they are part of its name.
    annotated-backend:
      template: |
        {% macro declare_backend(out, ref, options) %}
          {% set out.backend, out.policy, out.keywords = name_of({"service": ref}) | trim | string, {}, {} %}
          {% for name, option in [["protocol", "backend-protocol"], ["ca", "backend-ca-secret"], ["ca_key", "backend-ca-key"],
              ["client", "backend-client-secret"], ["server_name", "backend-server-name"]] if option in options %}
            {% set out.policy = dict(out.policy, **{name: options[option]}) %}
          {% endfor %}
          {% for name, option in [["maxconn", "server-max-connections"], ["maxqueue", "server-max-queue"], ["inter", "check-interval"],
              ["port", "check-port"], ["rise", "check-rise"], ["fall", "check-fall"]] if options.get(option) %}
            {% set out.keywords = dict(out.keywords, **{name: options[option]}) %}
          {% endfor %}
          {% if options.get("check") or options.get("check") is none and options | select("startingwith", "check-") | list %}
            {% set out.keywords = dict(out.keywords, check=true) %}
          {% endif %}
          {% if options.get("proxy-protocol", "off") != "off" %}
            {% set out.keywords = dict(out.keywords, **{"send_proxy" ~ ("_" ~ options["proxy-protocol"]) | replace("_v1", "") | replace("-", "_"): true}) %}
          {% endif %}
          {% set algorithm = "hash var(txn.hash)" if "hash-by" in options else options.get("load-balance", balance) %}
          {% set is_hashed = algorithm | regex_match("^(?:source|uri|hash|hdr|url_param|rdp-cookie)") %}
          {% set state.policy = out.policy %}
          {% if algorithm == balance and not (out.policy or out.keywords or options | map("regex_match",
              "-timeout$|^(?:retries|retry-on|affinity-cookie|service-upstream|backend-directives)$") | select | list) %}
            {{ declare(out.backend, ref) }}
          {% else %}
            {% set body %}
              {% with visible = [options] %}{% include "annotated-profile" %}{% endwith %}
              {{ settings }}
              {{ options["backend-directives"] | raw if "backend-directives" in options and out.directives else [] | words }}
            {% endset %}
            {% set cluster_ip = resources.services.get_single(namespace_name, ref.name) | dig("spec", "clusterIP") if options.get("service-upstream") else none %}
            {% set out.keywords = dict(out.keywords, **({"hash_key": "addr-port"} if is_hashed else {})) %}
            {% set out.backend = out.backend ~ ":" ~ ([algorithm, body | string, out.keywords, out.policy, cluster_ip] | tojson | sha256)[:3] %}
            {% if out.backend not in state.declared %}
              {% call backend(out.backend, from="haptic", balance=algorithm, hash_type="consistent" if is_hashed else none) %}
                {{ body }}
                {{ servers(ref, options=out.keywords, address=cluster_ip if cluster_ip != "None" else none) }}
              {% endcall %}
            {% endif %}
          {% endif %}
        {% endmacro %}
    # Sets `out.target` for the path `path` of `host`, and `out.backends`. `pattern` is the path's regex, or none.
    annotated-target:
      template: |
        {% set ref = path.backend | dig("service") %}
        {% if not ref %}
          {{ fail("a backend of an Ingress must be a Service", reason="InvalidValue", hint="set backend.service") }}
        {% endif %}
        {% set text, facts = path | dig("path") or "/", collected("ingress-hosts", namespace_name, host) %}
        {% set own = namespace(policy=shared.policy, filters=shared.filters, backends=shared.backends, rules=[], request=shared.request, response=[]) %}
        {% set out.directives = shared.directives | default(false) %}
        {{ declare_backend(out, ref, options) }}
        {% set main = namespace(backend=out.backend, ready=shared.fallback is none or options.get("service-upstream")) %}
        {% set own.backends = own.backends + [main.backend] %}
        {% for slice in resources.endpointslices.fetch(namespace_name, ref.name) if not main.ready %}
          {% set main.ready = (slice | dig("endpoints") or []) | map("dig", "conditions", "ready") | reject("false") | list | length > 0 %}
        {% endfor %}
        {% if not main.ready and resources.services.get_single(namespace_name, ref.name) | dig("spec", "type") != "ExternalName" %}
          {% set main.backend = shared.fallback %}
        {% endif %}
        {% if shared.fallback and options.get("error-statuses") %}
          {% set own.policy = dict(own.policy, errors={"statuses": options["error-statuses"] | join(" "), "service": ref.name,
              "port": (ref | dig("port", "name") or ref | dig("port", "number")) | string, "destination": {"backend": shared.fallback, "host": "", "path": "/"}}) %}
        {% endif %}

        {% set canary = facts | selectattr("canary") | selectattr("path", "eq", text) | first | default(none) %}
        {% set effective = dict({"satisfy": "all", "client-certificate": "required"}, **options) %}
        {% if canary and dict(effective, **canary.protection) != effective %}
          {{ warn("the canary " ~ namespace_name ~ "/" ~ canary.canary ~ " gets no requests, because this Ingress lacks its access control",
              reason="RouteConflict", hint="give both Ingresses the same access control, or remove it from the canary") }}
        {% elif canary %}
          {% set given = canary.options %}
          {% set balancing = namespace(options=options) %}
          {% for name in ["load-balance", "hash-by"] if name in given %}
            {% set balancing.options = dict(balancing.options, **{name: given[name]}) %}
          {% endfor %}
          {% set state.declared = state.declared + [out.backend] %}
          {{ declare_backend(out, canary.service, balancing.options) }}
          {% set own.backends = own.backends + [out.backend] %}
          {% set own.policy = dict(own.policy, canary={"backend": out.backend, "header": given.get("canary-header"), "value": given.get("canary-header-value"),
              "pattern": given.get("canary-header-pattern"), "cookie": given.get("canary-cookie"), "weight": given.get("canary-weight", 0),
              "total": [given.get("canary-weight-total", 0), 100] | max, "sticky": given.get("canary-affinity", true)}, hash=given.get("hash-by")) %}
        {% endif %}
        {% if "hash-by" in options %}
          {% set own.policy = dict(own.policy, hash=options["hash-by"]) %}
        {% endif %}
        {% if "affinity-cookie" in options %}
          {% set cookie = namespace(attributes="") %}
          {% set rule_path = text if options.get("affinity-cookie-rule-path") and text | regex_match("^[A-Za-z0-9/._~-]+$") and not pattern else "/" %}
          {% for name, value in [["Path", options.get("affinity-cookie-path", rule_path)], ["Domain", options.get("affinity-cookie-domain")],
              ["Max-Age", options.get("affinity-cookie-max-age", 0) // 1000], ["SameSite", options.get("affinity-cookie-same-site")]] if value %}
            {% set cookie.attributes = cookie.attributes ~ "; " ~ name ~ "=" ~ value %}
          {% endfor %}
          {% set own.policy = dict(own.policy, affinity={"name": options["affinity-cookie"], "attributes": cookie.attributes,
              "secure": options.get("affinity-cookie-secure")}) %}
        {% endif %}

        {% if text | regex_match("^/\\.well-known/acme-challenge[A-Za-z0-9/_-]*$") %}
          {# An issuer adds this path to the Ingress, and the CA can neither log in nor follow a rewrite. #}
          {% set own.policy = dict(own.policy, basic=none, auth=none, certificate=none, replace_path=none, satisfy_any=false) %}
          {% set own.request = own.request + (options.get("auth-response-headers") or []) | zip([""] * 100) | map("list") | list %}
        {% else %}
          {% if "app-root" in options and text | regex_match("^/(?:[(.?].*)?$") %}
            {% set own.rules = [["if", ["$uri", "=", "/"], {"rules": [["return", 302, "$scheme://$http_host" ~ options["app-root"]]]}]] %}
          {% endif %}
          {% if "redirect" in options %}
            {% set own.rules = own.rules + [["return", options.get("redirect-code", 302), options.redirect]] %}
          {% elif "rewrite-target" in options and not (options.get("rewrite-other-paths-only") and options["rewrite-target"] == text) %}
            {% set own.rules = own.rules + [["rewrite", pattern or "^", options["rewrite-target"], "break"]] %}
            {% set own.request = own.request + ([["X-Forwarded-Prefix", options["forwarded-prefix"]]] if "forwarded-prefix" in options else []) %}
          {% elif "replace-prefix" in options and pattern %}
            {% set own.rules = own.rules + [["rewrite", pattern ~ "/?(.*)", options["replace-prefix"] | regex_replace("/$", "")
                ~ "/$" ~ ([(pattern | regex_replace("\\\\.", "") | regex_findall("\\((?:[^?]|$)") | length) + 1, 9] | min), "break"]] %}
          {% elif "replace-prefix" in options %}
            {% set stem = encode_url_path(text) | regex_replace("/+$", "") %}
            {% set own.policy = dict(own.policy, replace_path=[["^.{" ~ stem | length ~ "}$", options["replace-prefix"]],
                ["^(?i:" ~ stem | regex_replace("[^A-Za-z0-9]", "\\$0") ~ ")/?(.*)$", options["replace-prefix"] | regex_replace("/$", "") ~ "/$1"]], replace_once=true) %}
          {% endif %}
        {% endif %}
        {% set redirect = options.get("https-redirect") %}
        {% if redirect == "tls" %}
          {% set redirect = host and (collected_keys("ingress-host-names", namespace_name, host, "tls")
              or collected_keys("ingress-host-names", namespace_name, host | regex_replace("^[^.]*", "*"), "tls")) %}
        {% endif %}
        {% set port = options.get("https-redirect-port", public_https_port) %}
        {% set own.filters = dict(own.filters, https=options.get("https-redirect-code", 308) if redirect else 0 if https_redirect and redirect is false else none,
            https_port=":" ~ port if redirect and port != 443 else none, timeout=options.get("response-timeout"), tunnel=options.get("tunnel-timeout"),
            connect=options.get("connect-timeout"), queue=options.get("queue-timeout")) %}
        {% if facts | selectattr("ca") | list and not own.policy.get("certificate") %}
          {% set own.request = ["ssl-client-verify", "ssl-client-subject-dn", "ssl-client-issuer-dn", "ssl-client-cert"] | zip([""] * 4) | map("list") | list + own.request %}
        {% endif %}
        {% include "annotated-headers" %}
        {% set own.policy = dict(own.policy, rules=own.rules | list) %}
        {% if own.policy.values() | select | list %}
          {% set own.policy = dict(own.policy, pattern=pattern, path=(prefix if pattern else text) if own.policy.get("server") or own.policy.get("location") else none) %}
        {% endif %}
        {% set names = own.filters | items | rejectattr("1", "none") | map("first") | list %}
        {% if names and not own.policy.values() | select | list and names | map("regex_match", "^(?:body|hsts|https.*|timeout|tunnel|connect|queue)$") | min %}
          {% set own.filters = dict({"plain": "https" if own.filters.https else "any"}, **own.filters) %}
        {% endif %}
        {{ route_target(out, main.backend, namespace_name ~ "/" ~ item.metadata.name, own.filters, policy=own.policy) }}
        {% if out.target | length > 15000 %}
          {{ fail("the annotations need " ~ out.target | length ~ " bytes for this path, and the limit is 15000", reason="InvalidValue",
              hint="shorten the address lists, headers or snippets") }}
        {% endif %}
        {% set out.backends = own.backends | select | list %}
    # Fixed headers use the filters of the library `routing`. Those with variables need the policy, and so does removing a name
    # that has several spellings with `_`.
    annotated-headers:
      template: |
        {% if "auth-url" not in options %}
          {% set own.request = own.request + (options.get("auth-response-headers") or []) | reject("endingwith", "*") | zip([""] * 100) | map("list") | list %}
        {% endif %}
        {% set own.request = own.request + ([["Host", options["upstream-host"]]] if "upstream-host" in options else []) %}
        {% for side in ["request", "response"] %}
          {% set headers = (own.request if side == "request" else []) + (options.get("remove-" ~ side ~ "-headers") or []) | zip([""] * 100) | map("list") | list
              + (options.get(side ~ "-headers") or []) %}
          {% set edits = namespace(remove=[], add=[], dynamic=[]) %}
          {% for name, value in headers %}
            {% if name | lower in ["content-length", "transfer-encoding"] or name | lower == "host" and not value %}
              {{ warn("the header " ~ name ~ " cannot be removed", reason="InvalidValue", severity="error", hint="fix the annotation") }}
            {% elif side == "request" and name | lower == "host" and value | regex_match("^[A-Za-z0-9._:-]+$") %}
              {% set own.filters = dict(own.filters, host=value) %}
            {% elif "$" in value or side == "request" and (name | lower == "host" or not value and name.count("-") > 1) %}
              {% set edits.dynamic = edits.dynamic + [[name, value] if side == "request" else ["set", name, value]] %}
            {% else %}
              {% set edits.remove = edits.remove + [name | lower] + ([name | lower | replace("-", "_")] if side == "request" else []) %}
              {% set edits.add = edits.add + ([[name | lower, value]] if value else []) %}
            {% endif %}
          {% endfor %}
          {% if headers | list %}
            {% set own.filters = dict(own.filters, **{side ~ "_headers": {"remove": edits.remove | unique | list, "add": edits.add | list}}) %}
            {% set own.policy = dict(own.policy, **{side: edits.dynamic | list}) %}
          {% endif %}
        {% endfor %}
    # Declares the map entries of all paths. A path that fails is closed, so that its requests reach no other route.
    annotated-rules:
      template: |
        {% from "annotated-backend" import declare_backend %}
        {% from "annotated-paths" import classify, claim %}
        {% set entries = namespace(all=[]) %}
        {% for rule in rules %}
          {% set field, host = "spec.rules[" ~ loop.index0 ~ "]", rule | dig("host") or "" %}
          {% if host and (host | length > 253 or not (host | regex_match(host_pattern))) %}
            {% call try_part(field=field) %}
              {{ fail("host is not a lower-case DNS name: " ~ host, reason="InvalidValue", hint="fix spec.rules[].host") }}
            {% endcall %}
          {% else %}
            {% for path in rule | dig("http", "paths") or [] %}
              {% set entries.all = entries.all + [[field ~ ".http.paths[" ~ loop.index0 ~ "]", host, path]] %}
            {% endfor %}
          {% endif %}
        {% endfor %}
        {% for host in hosts if spec | dig("defaultBackend") and (not host or host | regex_match(host_pattern)) %}
          {% set entries.all = entries.all + [["spec.defaultBackend", host, {"pathType": "Default", "backend": spec.defaultBackend}]] %}
        {% endfor %}
        {% for field, host, path in entries.all %}
          {% set out, match = namespace(), namespace(kind=none, prefix="", done=false, options=options, shared=shared) %}
          {% set names = [host] + (ingress.aliases if host == first_host else []) %}
          {# Another Ingress's alias for this host would otherwise serve the protected paths through its own routes. #}
          {% set is_guarded, siblings = state.protected or shared.closed, namespace(aliases=[]) %}
          {% for _, _, alias in collected_keys("ingress-aliases", namespace_name, host) if is_guarded and alias not in names
              and not collected_keys("ingress-host-names", namespace_name, alias, "rule")
              and collected("ingress-host-owners", alias) | first | default(namespace_name) == namespace_name %}
            {% set siblings.aliases = siblings.aliases + [alias] %}
            {{ map_entry("decoded-hosts.map", key=alias, value="true", guard=true) }}
          {% endfor %}
          {% set names = names + siblings.aliases %}
          {% set service = resources.services.get_single(namespace_name, path | dig("backend", "service", "name") or "") %}
          {% if annotation_vocabularies | length > 1 and service | dig("metadata", "annotations") %}
            {% with %}{% include "annotated-service" %}{% endwith %}
          {% endif %}
          {% set claimed = ingress.claimed %}
          {% call try_part(field=field) %}
            {{ classify(match, path, options) }}
            {% if not match.shared.closed %}
              {% set declared = state.declared %}
              {% with visible = [out, path, host, state, item, namespace_name, declare_backend, route_target],
                  options = match.options, shared = match.shared, prefix = match.prefix, pattern = match.pattern %}
                {% include "annotated-target" %}
              {% endwith %}
              {% set mark = ("&" if out.target.count("|") > 1 else "|") ~ "guard=1"
                  if is_guarded and ('"addresses"' in out.target or match.text is not startingwith("/.well-known/acme-challenge")) else "" %}
              {{ claim(names, match, out.target ~ mark, out.backends) }}
              {% set match.done, state.declared = true, (declared + out.backends) | unique | list %}
            {% endif %}
          {% endcall %}
          {% if match.kind in ["default", "exact", "prefix", "begin"] and match.text == "/" %}
            {% set ingress.roots = ingress.roots + [host] %}
          {% endif %}
          {% if match.kind and not match.done %}
            {% set state.declared, ingress.closed, ingress.claimed = [], true, claimed %}
            {% call try_part(field=field) %}
              {{ claim(names, match, "haptic-closed|" ~ namespace_name ~ "/" ~ item.metadata.name, []) }}
              {% set match.done = true %}
            {% endcall %}
          {% endif %}
          {# It is unknown which requests the path covers, so everything under its literal start is closed. #}
          {% for name in names if not match.done and (state.protected or match.shared.closed) %}
            {% set ingress.closed, prefix = true, (path | dig("path") or "/") | regex_prefix | regex_search("^/[A-Za-z0-9/_~-]{0,255}") or "/" %}
            {{ map_entry("closed-paths.map", key=(namespace_name ~ "|" ~ name ~ prefix) | lower, value="true", guard=true) }}
            {{ map_entry("closed-namespaces.map", key=namespace_name, value="true", guard=true) }}
          {% endfor %}
        {% endfor %}
    # Lays the annotations of `service` over those of the Ingress, and sets `match.options` and `match.shared`.
    annotated-service:
      template: |
        {% from "annotated-references" import find_service_keys %}
        {% set found = namespace() %}
        {{ find_service_keys(found, service.metadata.name) }}
        {% if service.metadata.name in (ingress | dig("services") or {}) %}
          {% set match.options, match.shared = ingress.services[service.metadata.name] %}
        {% elif found.annotations %}
          {% set result = namespace() %}
          {% with source = dict(annotations, **found.annotations), origin = "Service " ~ service.metadata.name, service_keys = found.annotations | list %}
            {% include "annotations-read" %}
            {% include "annotations-merge" %}
          {% endwith %}
          {% set options, shared = dict(result.summary.options), namespace(closed=state.closed or result.closed) %}
          {% include "annotated-policy" %}
          {% set match.options, match.shared = options, shared %}
          {% set ingress.services = dict(ingress | dig("services") or {}, **{service.metadata.name: [options, shared]}) %}
        {% endif %}
