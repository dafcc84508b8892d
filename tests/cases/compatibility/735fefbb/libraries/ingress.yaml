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
            {% if restricts %}
              {% set found.access = found.access + [key] %}
            {% else %}
              {% set found.foreign = found.foreign + [key] %}
            {% endif %}
          {% elif key is startingwith("haptic.rs/") and key[10:] not in known %}
            {% if value | string | trim and key | regex_match("/(?:allow-list|deny-list|auth-url|basic-auth-secret|client-ca-secret)$") %}
              {% set found.access = found.access + [key] %}
            {% else %}
              {% set found.unknown = found.unknown + [key] %}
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
                  {% if state | dig("options") is none %}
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
        {% set spec = item.spec %}
        {% set annotations = item | dig("metadata", "annotations") or {} %}
        {% set host_pattern = "^(?:\\*\\.)?(?:[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?\\.)*[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$" %}
        {% set state = namespace(closed=false, declared=[], policy={}, options=none, handled=[], extra_hosts={}) %}
        {% if annotation_vocabularies is defined %}
          {% include "annotated-options" %}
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
          {% set seen = namespace(ready=false) %}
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
