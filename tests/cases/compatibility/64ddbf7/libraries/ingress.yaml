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
    # An IngressClass with this spec.controller is ours.
    ingress_controller: haptic.rs/ingress
    server_weight: 100
  templateSnippets:
    # Loaded from the start, so that an Ingress without annotations never needs a reload on HAProxy 3.4.
    backends/50-ingress:
      template: |
        {% call profile(from="haptic", balance="roundrobin") %}{% endcall %}
    units/50-ingress:
      template: |
        {% set classes = resources.ingressclasses.list() | selectattr("spec.controller", "eq", ingress_controller) | list %}
        {% set names = classes | map(attribute="metadata.name") | list %}
        {% set ns = namespace(default=false) %}
        {% for class in classes if class | dig("metadata", "annotations", "ingressclass.kubernetes.io/is-default-class") == "true" %}
          {% set ns.default = true %}
        {% endfor %}
        {{ render_each("ingress", resources.ingresses.select("spec.ingressClassName", names)) }}
        {% if ns.default %}
        {{ render_each("ingress", resources.ingresses.list() | rejectattr("spec.ingressClassName") | list) }}
        {% endif %}
    # One Ingress: `item`. Prints nothing; declares backends, map entries and certificates.
    ingress:
      template: |
        {% set namespace_name = item.metadata.namespace %}
        {% set spec = item.spec %}
        {% set annotations = item | dig("metadata", "annotations") or {} %}

        {% macro annotation(name, pattern, otherwise) %}
          {%- set value = annotations | dig("haptic.rs/" ~ name) %}
          {%- if value is none %}{{ otherwise }}
          {%- elif value | regex_match("^(?:" ~ pattern ~ ")$") %}{{ value }}
          {%- else %}{{ fail("annotation haptic.rs/" ~ name ~ " is not valid: it must match " ~ pattern,
              reason="InvalidValue", hint="correct or remove the annotation") }}
          {%- endif %}
        {%- endmacro %}

        {% macro endpoint_servers(ref, service, service_port) %}
          {% set slices = resources.endpointslices.fetch(namespace_name, ref.name) %}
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
                if port | dig("port") is not none and (port | dig("name") or "") == (service_port | dig("name") or "") %}
              {% for endpoint in slice | dig("endpoints") or [] if endpoint | dig("addresses") %}
                {% set ready = endpoint | dig("conditions", "ready") in [none, true] %}
                {% set serving = endpoint | dig("conditions", "serving") in [none, true] %}
                {% set terminating = endpoint | dig("conditions", "terminating") == true %}
                {% set address = endpoint.addresses[0] %}
                {% set name = endpoint | dig("targetRef", "name") or (address ~ "-" ~ port.port) %}
                {% if ready %}
                  {{ server(name, address, port.port, weight=server_weight, check=check, merge=true) }}
                {% elif terminating and serving and not seen.ready %}
                  {# Nothing else is left: an endpoint that still serves is better than none. #}
                  {{ server(name, address, port.port, weight=server_weight, check=check, merge=true) }}
                {% elif terminating %}
                  {# Its connections may end; it gets no new ones. #}
                  {{ server(name, address, port.port, weight=server_weight, check=check, merge=true, disabled=true) }}
                {% endif %}
              {% endfor %}
            {% endfor %}
          {% endfor %}
        {% endmacro %}

        {% macro servers(ref) %}
          {% set service = resources.services.get_single(namespace_name, ref.name) %}
          {% set wanted = ref | dig("port", "name") or ref | dig("port", "number") %}
          {% if not service %}
            {{ warn("Service " ~ namespace_name ~ "/" ~ ref.name ~ " does not exist", reason="UnresolvedReference",
                hint="create the Service or correct the backend; until then clients get 503") }}
          {% elif service | dig("spec", "type") == "ExternalName" %}
            {% set target = service | dig("spec", "ports") or [] | selectattr("name", "eq", wanted) | first %}
            {% set number = ref | dig("port", "number") or target | dig("port") %}
            {% if not dns_servers %}
              {{ warn("Service " ~ namespace_name ~ "/" ~ ref.name ~ " is an ExternalName, and no name server is configured",
                  reason="UnresolvedReference", hint="set extraContext.dns_servers in the HAProxyTemplateConfig") }}
            {% else %}
              {{ server(ref.name, service.spec.externalName, number, weight=server_weight) }}
            {% endif %}
          {% else %}
            {% set matching = namespace(port=none) %}
            {% for port in service | dig("spec", "ports") or [] %}
              {% if matching.port is none and (port.port == wanted or port | dig("name") == wanted) %}
                {% set matching.port = port %}
              {% endif %}
            {% endfor %}
            {% if matching.port is none %}
              {{ warn("Service " ~ namespace_name ~ "/" ~ ref.name ~ " has no port " ~ wanted, reason="UnresolvedReference",
                  hint="name a port of the Service; until then clients get 503") }}
            {% else %}
              {{ endpoint_servers(ref, service, matching.port) }}
            {% endif %}
          {% endif %}
        {% endmacro %}

        {% macro declare(name, ref) %}
          {% call backend(name, from="haptic", balance=annotation("load-balance", "roundrobin|leastconn|random|first|source|uri", "roundrobin") | trim,
              hash_type="consistent" if annotations | dig("haptic.rs/load-balance") in ["source", "uri"] else none) %}
            {% if annotations | dig("haptic.rs/timeout-server") %}
              timeout server {{ annotation("timeout-server", "[0-9]{1,9}(?:us|ms|s|m|h|d)?", "50s") }}
            {% endif %}
            {% if annotations | dig("haptic.rs/timeout-connect") %}
              timeout connect {{ annotation("timeout-connect", "[0-9]{1,9}(?:us|ms|s|m|h|d)?", "1s") }}
            {% endif %}
            {% if annotations | dig("haptic.rs/request-header") %}
              http-request set-header X-Haptic-Note {{ annotations["haptic.rs/request-header"] | log_format }}
            {% endif %}
            {% if annotations | dig("haptic.rs/backend-snippet") %}
              {{ annotations["haptic.rs/backend-snippet"] | raw }}
            {% endif %}
            {{ servers(ref) }}
          {% endcall %}
        {% endmacro %}

        {% macro name_of(ref) %}
          {%- if not ref | dig("service") %}{{ fail("a backend of an Ingress must be a Service", reason="InvalidValue") }}{% endif %}
          {{- [namespace_name, item.metadata.name, ref.service.name, ref.service | dig("port", "name") or ref.service | dig("port", "number")] | join("_") }}
        {%- endmacro %}

        {% set check = annotations | dig("haptic.rs/check") == "true" or none %}
        {% for rule in spec | dig("rules") or [] %}
          {% set host = rule | dig("host") or "" %}
          {% if host and not (host | regex_match("^(?:\\*\\.)?(?:[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?\\.)*[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$")) %}
            {{ fail("host is not a lower-case DNS name: " ~ host, reason="InvalidValue", hint="correct spec.rules[].host") }}
          {% endif %}
          {% for path in rule | dig("http", "paths") or [] %}
            {% set name = name_of(path.backend) | trim %}
            {{ declare(name, path.backend.service) }}
            {% set text = path | dig("path") or "/" %}
            {% if not text | regex_match("^/(?:[A-Za-z0-9._~!$&()*+,;=:@/^|\\[\\]\\\\-]|%[0-9A-Fa-f]{2})*$") %}
              {{ fail("a path must start with / and hold only characters of a URL path", reason="InvalidValue",
                  hint="correct spec.rules[].http.paths[].path; write other characters as %XX") }}
            {% elif path.pathType == "ImplementationSpecific" and text | regex_match("[\\\\^$*()\\[\\]|]") %}
              {{ warn("path " ~ text ~ " looks like a pattern; it is taken literally, as a prefix", reason="InvalidValue") }}
            {% endif %}
            {% if path.pathType == "Exact" %}
              {{ map_entry("path-exact.map", key=[host, text], value=name) }}
            {% else %}
              {% set prefix = text | regex_replace("/+$", "") %}
              {% if prefix %}
                {{ map_entry("path-prefix-exact.map", key=[host, prefix], value=name) }}
              {% endif %}
              {{ map_entry("path-prefix.map", key=[host, prefix, "/"], value=name) }}
            {% endif %}
          {% endfor %}
          {% if spec | dig("defaultBackend") %}
            {{ map_entry("host-default.map", key=host or "*", value=name_of(spec.defaultBackend) | trim) }}
          {% endif %}
        {% endfor %}
        {% if spec | dig("defaultBackend") %}
          {{ declare(name_of(spec.defaultBackend) | trim, spec.defaultBackend.service) }}
          {% if not spec | dig("rules") %}
            {{ map_entry("host-default.map", key="*", value=name_of(spec.defaultBackend) | trim) }}
          {% endif %}
        {% endif %}

        {% for tls in spec | dig("tls") or [] if tls | dig("secretName") %}
          {% set secret = resources.secrets.get_single(namespace_name, tls.secretName) %}
          {% set hosts = tls | dig("hosts") or (spec | dig("rules") or [] | map(attribute="host") | select | list) %}
          {% if not secret %}
            {{ warn("Secret " ~ namespace_name ~ "/" ~ tls.secretName ~ " does not exist", reason="UnresolvedReference",
                hint="create the Secret; until then its hosts get the default certificate") }}
          {% elif hosts %}
            {% set pem = certificate(namespace_name ~ "_" ~ tls.secretName ~ ".pem",
                secret | dig("stringData", "tls.crt") or secret | dig("data", "tls.crt") | b64decode,
                secret | dig("stringData", "tls.key") or secret | dig("data", "tls.key") | b64decode) %}
            {{ crt_list_entry("https.crtlist", pem, sni=hosts) }}
          {% endif %}
        {% endfor %}
  validationTests:
    ingress-prefix-matches-by-element:
      description: Prefix /foo takes /foo and /foo/x, and a trailing slash of the rule does not count.
      # Whatever an operator sets must not fail the library's own tests.
      extraContext: {ingress_controller: haptic.rs/ingress}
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
        - {type: equals, target: "map:path-prefix-exact.map", expected: "test.example/foo shop_web_web_http\n"}
        - {type: equals, target: "map:path-prefix.map", expected: "test.example/foo/ shop_web_web_http\n"}
        - {type: equals, target: "map:path-exact.map", expected: "test.example/bar shop_web_web_80\n"}
        - {type: match_count, pattern: "server web-a 192\\.0\\.2\\.1:8080 weight", expected: "2"}
    ingress-renders-the-same-twice:
      extraContext: {ingress_controller: haptic.rs/ingress}
      fixtures: *shop
      assertions:
        - {type: deterministic}
