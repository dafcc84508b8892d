# The templates of this library for interface 2 of the request engine. They get only security fixes.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: ingress
  annotations:
    haptic.rs/library-edition: v3
    haptic.rs/engine-interface: '2'
spec:
  revision: '1'
  requires:
    libraries:
    - base
    plugins:
    - routes
  recommends:
    libraries:
    - ssl
  watchedResources:
    ingresses:
      apiVersion: networking.k8s.io/v1
      resources: ingresses
      indexBy:
      - metadata.namespace
      - metadata.name
      enableValidationWebhook: true
      addressList: loadBalancer.ingress
    ingressclasses:
      apiVersion: networking.k8s.io/v1
      resources: ingressclasses
      indexBy:
      - metadata.name
    services:
      apiVersion: v1
      resources: services
      indexBy:
      - metadata.namespace
      - metadata.name
    endpointslices:
      apiVersion: discovery.k8s.io/v1
      resources: endpointslices
      indexBy:
      - metadata.namespace
      - metadata.labels['kubernetes.io/service-name']
      debounceInterval: '0'
    haptic_routepolicies:
      apiVersion: haptic.rs/v1alpha1
      resources: routepolicies
      kind: RoutePolicy
      optional: true
      retainOnCrdDeletion: true
      enableValidationWebhook: true
      lenientAdmission:
        warnReasons:
        - Conflicted
        - TargetNotFound
        - UnresolvedReference
        - ReferenceNotPermitted
        - RefNotPermitted
      ignoreFields:
      - status
      status:
        ownEntries:
        - list: ancestors
          field: controllerName
          setting: ingress_controller
        ownConditions:
        - Accepted
        - ResolvedRefs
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
      denied_networks:
      - 169.254.0.0/16
      - fe80::/10
      - fd00:ec2::/32
  extraContextSchema:
    ingress_controller:
      description: The `spec.controller` of the IngressClasses to serve.
      type: string
    server_weight:
      description: The weight of every server.
      type: integer
      minimum: 0
      maximum: 256
    unenforced_access_control:
      description: '`close` answers 403 on routes whose access control no library enforces, and `serve` leaves them open.'
      type: string
      enum:
      - close
      - serve
    untrusted_tenants:
      description: Gives each host name to its oldest namespace, keeps tenants' URLs out of private networks, and rejects their raw HAProxy text.
      type: boolean
    retry_safe_requests:
      description: Repeats a GET, HEAD or OPTIONS request if the backend closes the connection without a response.
      type: boolean
    use_app_protocol:
      description: Selects a backend's protocol by the `appProtocol` of its Service port.
      type: boolean
    external_names:
      description: ExternalName Services.
      type: object
      properties:
        prefer:
          description: The IP family to use for a name that has both.
          type: string
          enum:
          - ipv4
          - ipv6
        cross_namespace:
          description: Allows the names of Services and pods in other namespaces. Setting `dns_servers` also allows them.
          type: boolean
        cluster_domain:
          description: The cluster's DNS domain.
          type: string
          pattern: ^[a-z0-9.-]+$
        denied_networks:
          description: The networks that an ExternalName may not resolve to.
          type: array
          items:
            type: string
            format: network
  validationTests:
    ingress-prefix-matches-by-element:
      description: The prefix /foo matches /foo and /foo/x.
      extraContext:
        ingress_controller: haptic.rs/ingress
        default_annotations: false
      fixtures:
        ingressclasses:
        - metadata:
            name: haptic-test
          spec:
            controller: haptic.rs/ingress
        services:
        - metadata:
            namespace: shop
            name: web
          spec:
            ports:
            - name: http
              port: 80
        endpointslices:
        - metadata:
            namespace: shop
            name: web-1
            labels:
              kubernetes.io/service-name: web
          addressType: IPv4
          ports:
          - name: http
            port: 8080
          endpoints:
          - addresses:
            - 192.0.2.1
            conditions:
              ready: true
            targetRef:
              kind: Pod
              name: web-a
        ingresses:
        - metadata:
            namespace: shop
            name: web
          spec:
            ingressClassName: haptic-test
            rules:
            - host: test.example
              http:
                paths:
                - path: /foo
                  pathType: Prefix
                  backend:
                    service:
                      name: web
                      port:
                        name: http
                - path: /bar
                  pathType: Exact
                  backend:
                    service:
                      name: web
                      port:
                        number: 80
      assertions:
      - type: contains
        target: map:path-prefix-exact.map
        pattern: (?m)^test\.example/foo shop_web_web_http(?:\|.*)?$
      - type: match_count
        target: map:path-prefix-exact.map
        pattern: (?m)^test\.example
        expected: '1'
      - type: contains
        target: map:path-prefix.map
        pattern: (?m)^test\.example/foo/ shop_web_web_http(?:\|.*)?$
      - type: match_count
        target: map:path-prefix.map
        pattern: (?m)^test\.example
        expected: '1'
      - type: contains
        target: map:path-exact.map
        pattern: (?m)^test\.example/bar shop_web_web_80(?:\|.*)?$
      - type: match_count
        target: map:path-exact.map
        pattern: (?m)^test\.example
        expected: '1'
      - type: match_count
        pattern: 'backend shop_web_web_.*\n(?:  .*\n)*?  server web-a 192\.0\.2\.1:8080 weight'
        expected: '2'
    ingress-renders-the-same-twice:
      extraContext:
        ingress_controller: haptic.rs/ingress
      fixtures:
        ingressclasses:
        - metadata:
            name: haptic-test
          spec:
            controller: haptic.rs/ingress
        services:
        - metadata:
            namespace: shop
            name: web
          spec:
            ports:
            - name: http
              port: 80
        endpointslices:
        - metadata:
            namespace: shop
            name: web-1
            labels:
              kubernetes.io/service-name: web
          addressType: IPv4
          ports:
          - name: http
            port: 8080
          endpoints:
          - addresses:
            - 192.0.2.1
            conditions:
              ready: true
            targetRef:
              kind: Pod
              name: web-a
        ingresses:
        - metadata:
            namespace: shop
            name: web
          spec:
            ingressClassName: haptic-test
            rules:
            - host: test.example
              http:
                paths:
                - path: /foo
                  pathType: Prefix
                  backend:
                    service:
                      name: web
                      port:
                        name: http
                - path: /bar
                  pathType: Exact
                  backend:
                    service:
                      name: web
                      port:
                        number: 80
      assertions:
      - type: deterministic
  templateSnippets:
    _backend-rules:
      template: |
        {# Prints the `rules` in which a backend differs from a plain one. #}
        {% if rules.route_retry %}{% include "_gateway-retries" %}{% endif %}
        {% if rules.has_route_timeouts %}{% include ["route-policies-backend", "routing-backend"] ignore missing %}{% endif %}
        {% if rules.has_affinity %}cookie haptic-affinity insert indirect dynamic{% endif +%}
        {% if rules.retry_on %}retry-on {{ rules.retry_on.conditions | words }}{% endif +%}
        {% if rules.retry_on and not rules.retry_on.is_for_all_methods %}http-request disable-l7-retry if { method POST PATCH LOCK }{% endif +%}
        {% if rules.retries is defined %}retries {{ rules.retries }}{% endif +%}
        {% if rules.check_request %}option httpchk {{ rules.check_request[0] }} {{ rules.check_request[1] | literal }}{% endif +%}
        {% if rules.detects_outliers %}option allbackups{% endif +%}
        {% for kind, time in rules.timeouts or [] %}
        timeout {{ kind }} {{ time }}
        {% endfor %}
        {% if rules.compression %}compression algo gzip{% endif +%}
        {% if rules.compression or rules.compression is defined and compression.enabled %}
        {# The types of a backend replace those of the frontend. #}
        compression type {{ (compression.types if rules.compression else ["none/none"]) | words }}
        {% endif %}
        {% if rules.note %}http-request set-header X-Haptic-Note {{ rules.note | log_format }}{% endif +%}
        {% for text in rules.directives or [] %}
        {{ text | raw }}
        {% endfor %}
        {% for name, networks in rules.networks or [] %}
          {% for network in networks %}
        acl {{ name }} src {{ network }}
          {% endfor %}
        tcp-request content reject {{ "if" if name == "deny-list" else "unless" }} {{ name }}
        {% endfor %}
        {% if rules.is_misdirected %}http-request return status 421{% endif +%}
    _backend:
      template: |
        {# Declares the backend `wanted` for a port of a Service, with the further `own_rules`. plugins/routing/routes/src/backends.rs has its fields. #}
        {% set service = resources.services.get_single(wanted.namespace, wanted.service) %}
        {% set resolved = translate("haptic_backend", {"backend": wanted, "service": (service.spec or {}) if service else none,
            "topology_mode": service | dig("metadata", "annotations", "service.kubernetes.io/topology-mode"),
            "slices": resources.endpointslices.fetch(wanted.namespace, wanted.service), "own_rules": own_rules or "",
            "haproxy": haproxy.version, "use_app_protocol": use_app_protocol}) %}
        {% set is_repeatable = resolved | dig("rules", "is_repeatable") %}
        {% set unused %}{% if resolved | dig("rules", "route_retry") %}{% include "_backend-hops" ignore missing %}{% endif %}{% endset %}
        {# HTTP/2 has no header that ends a connection after one request. #}
        {% if resolved.keywords | dig("proto") == "h2" and not is_repeatable %}
          {% set resolved = dict(resolved, keywords=dict(resolved.keywords, pool_max_conn=0)) %}
        {% endif %}

        {% macro section(name, servers) %}
          {% call backend(name, **resolved.profile) %}
            {% set rules, external = resolved.rules, resolved.external %}
            {% if resolved.has_default_retries %}{% include "ingress-retries" %}{% endif +%}
            {% if rules %}{% include "_backend-rules" %}{% endif %}
            {% if own_rules %}{{ own_rules }}{% endif +%}
            {% if external %}{% include "_external-name" %}{% endif %}
            {% for name, address, port, disabled, spare in servers %}
              {{ server(name, address, port, weight=server_weight, merge=true, disabled=disabled, **resolved.keywords) }}
              {% if spare %}{% include "_spare-server" %}{% endif %}
            {% endfor %}
            {% if resolved.profile.mode == "http" %}{% with _is_repeatable = is_repeatable %}{% include "_last-rules" %}{% endwith %}{% endif %}
          {% endcall %}
        {% endmacro %}

        {{ section(wanted.name, resolved.servers) }}
        {% if resolved.copies %}
          {# `routed/99-nearby` selects the copy for the zone or the node of the HAProxy pod. #}
          {% call try_part(field="the traffic distribution of Service " ~ wanted.service, severity="warning") %}
            {% for copy in resolved.copies %}
              {{ section(copy.name, copy.servers) }}
              {% if copy.place %}{{ map_entry("nearby.map", key=[wanted.name, "|", copy.place], value=copy.name, backends=[copy.name]) }}{% endif %}
            {% endfor %}
          {% endcall %}
        {% endif %}
    _closed-path-rules:
      template: |
        {% set owner, closed = "var(txn.backend),field(1,_)", "lower,map_beg(" ~ map_file("closed-paths.map") ~ ")" %}
        # A path under a closed prefix is denied, but only where a route of the same namespace would serve it.
        http-request set-var(req.closing) {{ owner }} if { {{ owner }},map_str({{ map_file("closed-namespaces.map") }}) -m found }
        http-request deny deny_status 403 if { var(req.closing),concat(|,txn.host),concat(,txn.path),{{ closed }} -m found }
        http-request deny deny_status 403 if { var(req.closing),concat(|,txn.wildcard),concat(,txn.path),{{ closed }} -m found } { var(txn.wildcard) -m found }
        http-request deny deny_status 403 if { var(req.closing),concat(|,txn.path),{{ closed }} -m found } { var(req.of_any_host) -m found }
    _denied-destinations:
      template: |
        {# The rules that limit where a tenant's name or URL leads, after `set-dst`. `port` is an expression for the destination's port. #}
        {# Linux connects to the local host for an unspecified address. #}
        http-request deny deny_status 503 if { dst 0.0.0.0/32 ::/128 }
        {% if untrusted_tenants %}
        http-request deny deny_status 503 if { dst 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 172.16.0.0/12 192.168.0.0/16 ::1 fc00::/7 } || { dst_is_local }
        {% endif %}
        {% set own = [http_port, https_port | default(http_port)] %}
        {% for local in ["dst 127.0.0.0/8", "dst_is_local"] %}
        http-request deny deny_status 503 if { {{ port | literal }},concat() -m reg "^(${HAPTIC_OWN_PORTS-0}|{{ own[0] }}|{{ own[1] }})\$" } { {{ local | split | words }} } !{ var(txn.own_host) -m found }
        {% endfor %}
    _external-name:
      template: |
        {# Connects to the name `external`. Each request waits for its address, so a new worker needs no warm-up, and a slow name server
           delays no reload. The server without weight gets no traffic; it keeps the name in HAProxy's DNS cache. #}
        {% if external.is_address %}
        http-request set-var(req.address) str({{ external.host }}),ipmask(32)
        {% else %}
        http-request do-resolve(req.address,haptic,{{ external_names.prefer }}) str({{ external.host }})
        {{ server("dns_cache", external.host, external.port, weight=0, resolve_prefer=external_names.prefer) }}
        {% endif %}
        http-request return status 503 default-errorfiles unless { var(req.address) -m found }
        {% if external_names.denied_networks %}
        {% set denied = file("external-name-denied.list", external_names.denied_networks | join("\n") ~ "\n") %}
        http-request return status 503 default-errorfiles if { var(req.address) -m ip -f {{ denied }} }
        {% endif %}
        http-request set-dst var(req.address)
        {% with port = "int(" ~ external.port ~ ")" %}{% include "_denied-destinations" %}{% endwith %}
    _ingress-annotations:
      template: |
        {# Sets `context` to the annotations of the Ingress `item`, and to what the filter needs to apply them. #}
        {% set reports = true %}
        {% from "_ingress-policies" import annotations, policies %}
        {% set summary = collected("ingress-options", metadata.namespace, metadata.name) | first | default(none) %}
        {% macro marks_of(host) %}
          {{ returns(collected_keys("ingress-host-marks", metadata.namespace, host)
              + collected_keys("ingress-host-marks", metadata.namespace, host | regex_replace("^[^.]*", "*"))) }}
        {% endmacro %}
        {% set hosts = (spec | dig("rules") or []) | map("dig", "host") | map("default", "", true) | map("string") | unique | list
            if summary | dig("options", "like-nginx") else [] %}
        {% set context = {"own": annotations, "defaults": default_annotations if default_annotations is mapping else {}, "summary": summary,
            "is_read": facts is not none and (annotations or concerns_all) | bool, "policies": policies, "claimed": hook("handled-annotations"),
            "marks": results_of(marks_of, hosts), "unenforced_access_control": unenforced_access_control, "haproxy": haproxy.version,
            "settings": {"https_redirect": https_redirect, "public_https_port": public_https_port, "hsts": hsts}} %}
    _ingress-certificate:
      template: |
        {# Declares the certificate `tls` of an Ingress. #}
        {% from "_secrets" import find, declare_key_pair %}
        {% set secret, label = result_of(find, "secrets", *tls.secret), "Secret " ~ tls.secret | join("/") %}
        {% if resources.secrets is undefined %}
          {{ warn(tls.field ~ " has no effect, because the library ssl is not loaded", hint="add ssl to spec.libraryRefs") }}
        {% elif not secret %}
          {{ warn(label ~ " does not exist", reason="UnresolvedReference", hint="create the Secret; until then its hosts get the default certificate") }}
        {% else %}
          {# An issuer may create the Secret empty and fill it once a challenge has passed through this Ingress. #}
          {% set is_filled = secret | dig("stringData", "tls.crt") or secret | dig("data", "tls.crt") %}
          {% call try_part(field=tls.field ~ " (" ~ label ~ ")", severity="error" if is_filled else "warning") %}
            {% if tls.invalid_hosts %}
              {{ warn(tls.field ~ ": hosts that are not lower-case DNS names are skipped: " ~ tls.invalid_hosts | join(", "),
                  reason="InvalidValue", severity="error", hint="fix the hosts") }}
            {% endif %}
            {% set pem = result_of(declare_key_pair, secret) if tls.hosts or not tls.invalid_hosts else none %}
            {% if pem and tls.entries == "plain" %}
              {{ crt_list_entry("https.crtlist", pem, sni=tls.hosts) }}
            {% elif pem %}
              {% for entry in translate("haptic_ingress_certificate", {"metadata": metadata, "spec": spec if tls.entries == "annotated" else {},
                  "names": tls.hosts or certificate_names(pem), "extra_hosts": declared.extra_hosts or {},
                  "subjects": certificate_names(pem) if context | dig("summary", "options", "like-nginx") else []}) %}
                {% if entry.ca %}{% include "_client-ca" %}{% else %}{{ crt_list_entry("https.crtlist", pem, sni=entry.sni) }}{% endif %}
              {% endfor %}
            {% endif %}
          {% endcall %}
        {% endif %}
    _ingress-closed:
      template: |
        {# Closes a protected Ingress whose unit has failed before it could declare the paths to close, such as for its size. #}
        {% set own, annotations = item.metadata.namespace, item | dig("metadata", "annotations") or {} %}
        {% from "_ingress-guards" import close_paths %}
        {% macro listed(value) %}{{ returns(value if value is sequence and value is not mapping else []) }}{% endmacro %}
        {% set rules = result_of(listed, item | dig("spec", "rules")) or [{}] %}
        {% set summary = collected("ingress-options", own, item.metadata.name) | first | default(none) %}
        {% set has_policies = collected("_route-policy-targets", own, "ingress", item.metadata.name) or "haptic.rs/route-policy" in annotations %}

        {# Closes the namespace's routes for a host. It needs no plugin. #}
        {% macro close_host(rule) %}
          {% set host = (rule | dig("host") or "") | string %}
          {% if host | regex_match("^[a-z0-9.*-]{0,253}$") %}
            {{ map_entry("closed-namespaces.map", key=own, value="true", guard=true) }}
            {{ map_entry("closed-paths.map", key=[own, "|", host, "/"], value="true", guard=true) }}
          {% endif %}
        {% endmacro %}

        {% if (summary.guarded if summary else has_policies or annotations or default_annotations) %}
          {% call on_failure() %}{% for rule in rules %}{{ close_host(rule) }}{% endfor %}{% endcall %}
          {% if summary or has_policies or result_of(close_paths, {}, "failed-and-restricted") %}
            {{ warn("routes are closed with 403, because their access control cannot be enforced", reason="RouteClosed",
                hint="fix the other findings of this Ingress") }}
            {% for rule in rules %}
              {% if untrusted_tenants and collected("ingress-host-owners", (rule | dig("host") or "") | string) | first | default(none) != own %}
                {{ close_host(rule) }}
              {% else %}
                {# A few paths at a time stay within the plugin's limits. #}
                {% for paths in result_of(listed, rule | dig("http", "paths")) | batch(32) | list or [[]] %}
                  {% do result_of(close_paths, {"rules": [{"host": rule | dig("host"), "http": {"paths": paths}}],
                      "defaultBackend": item | dig("spec", "defaultBackend")}, "now") %}
                {% endfor %}
              {% endif %}
            {% endfor %}
          {% endif %}
        {% endif %}
    _ingress-failed-path:
      template: |
        {# Closes the path of a `part` that has failed, so that its requests reach no other route. #}
        {% from "route-declarations" import declare_route %}
        {% set closing = part.closing %}
        {% set is_closed | trim %}
          {% if closing.has_target %}{% call try_part(field=part.field) %}
            {{ declare_route(dict(closing.route, targets=[{"backend": "haptic-closed"}]), on_error="fail") }}true
          {% endcall %}{% endif %}
        {% endset %}
        {% if is_closed or closing.is_guarded and closing.route.hosts %}
          {% do translate("haptic_ingress_failed_path",
              {"namespace": metadata.namespace, "hosts": [] if is_closed else closing.route.hosts, "path": closing.path}) %}
        {% endif %}
    _ingress-guards:
      template: |
        {# Closes the paths in `spec` of the Ingress `item`: `now`, or if its unit has `failed-and-restricted` access. Returns whether it does. #}
        {% macro close_paths(spec, when) %}
          {% macro facts_of(rule) %}{{ returns(collected("ingress-hosts", item.metadata.namespace, (rule | dig("host") or "") | string)) }}{% endmacro %}
          {{ returns(translate("haptic_ingress_guards", {"namespace": item.metadata.namespace, "spec": spec, "when": when,
              "annotations": item.metadata.annotations or {}, "default_annotations": default_annotations if default_annotations is mapping else {},
              "facts": results_of(facts_of, spec | dig("rules") or []) if annotation_vocabularies is defined else none,
              "normalize_paths": normalize_paths is true})) }}
        {% endmacro %}
    _ingress-host-claims:
      template: |
        {% set metadata = select_keys(item.metadata, ["namespace", "name", "creationTimestamp"]) %}
        {% set options = collected("ingress-options", metadata.namespace, metadata.name) | first | default(none) | dig("options") %}
        {% do translate("haptic_ingress_host_claims", {"metadata": metadata, "spec": item.spec, "options": options}) %}
    _ingress-host-owner:
      template: |
        {% do translate("haptic_ingress_host_owner", item[0]) %}
    _ingress-policies:
      template: |
        {# Sets `annotations` to those of the Ingress `item` and of its RoutePolicies. `policies` has their names, and whether they close it. #}
        {% set annotations, policies = item.metadata.annotations or {}, none %}
        {% if collected("_route-policy-targets", item.metadata.namespace, "ingress", item.metadata.name) or "haptic.rs/route-policy" in annotations %}
          {% macro applied(input) %}
            {% call try_part(field="the list of its RoutePolicies") %}{{ returns(translate("haptic_policy_annotations", input)) }}{% endcall %}
          {% endmacro %}
          {% set policies = result_of(applied, {"namespace": item.metadata.namespace, "name": item.metadata.name, "annotations": annotations,
              "reports": reports}) or {"annotations": annotations, "closed": true, "named": []} %}
          {% set annotations = policies.annotations %}
        {% endif %}
    _ingress-shared-paths:
      template: |
        {% do translate("haptic_ingress_shared_paths", {"metadata": select_keys(item.metadata, ["namespace", "name", "creationTimestamp"]),
            "spec": item.spec, "extra_hosts": collected("_ingress-extra-hosts", item.metadata.namespace, item.metadata.name)}) %}
    _ingress-sharing:
      template: |
        {# Warns both sides where a newer Ingress takes requests from one of another namespace. #}
        {% set age, above, below = collected("ingress-own-paths", item.metadata.namespace, item.metadata.name) | first | default(["", [], []]) %}
        {% set hint = "use separate hosts unless this is intended; the setting untrusted_tenants gives each host to one namespace" %}
        {% for key, route in above %}
          {% set other = collected("ingress-paths", key) | selectattr("prefix") | first %}
          {% if other and other.namespace != item.metadata.namespace and other.age < age %}
            {{ warn(route ~ " takes requests from " ~ other.route ~ " of the older Ingress " ~ other.namespace ~ "/" ~ other.name,
                reason="HostShared", hint=hint) }}{% break %}
          {% endif %}
        {% endfor %}
        {% for key, route, start in below %}
          {% set others = collected("ingress-paths", key) | rejectattr("namespace", "eq", item.metadata.namespace) %}
          {% set other = others and others | selectattr("age", "gt", age) | selectattr("start", "startingwith", start)
              | rejectattr("prefix", "eq", route) | first %}
          {% if other %}
            {{ warn(route ~ " loses the requests for " ~ other.route ~ " to the newer Ingress " ~ other.namespace ~ "/" ~ other.name,
                reason="HostShared", hint=hint) }}{% break %}
          {% endif %}
        {% endfor %}
    _last-rules:
      template: |
        {# The last rules of every HTTP backend. #}
        {% if not _is_repeatable %}
        {# If a reused connection fails, HAProxy tells the client that nothing has happened, and the client repeats the request.
           The TOS stays as it is, but setting one selects a pool of its own, in which `close` leaves no connection. #}
        # A request that must not run twice gets a new connection. No request follows one whose body may end early.
        http-request set-bc-tos 0 unless { method GET HEAD OPTIONS }
        http-request add-header Connection close if !{ method GET HEAD OPTIONS } || !{ internal.htx.has_eom }
        {% else %}
        {% include "_short-bodies" ignore missing %}
        {% endif %}
        {% if annotation_vocabularies is defined %}
        {# Every other rule sees the normalised path. One that a rule has edited stays as it is. #}
        # Some routes get the path as the client has sent it.
        http-request set-pathq %[var(txn.sent_target)] if { var(txn.normal_target) -m found } { pathq,strcmp(txn.normal_target) eq 0 }
        {% endif %}
    _lookup-authority:
      template: |
        {% from "_secrets" import find, read %}
        {% set object = result_of(find, name, *key) %}
        {% set ca, crl = result_of(read, object, "ca.crt", ""), result_of(read, object, "ca.crl", "?") %}
        {{ returns(object and {"has_certificates": ca | bool, "error": ca_error(ca),
            "revocations": "valid" if "-----END X509 CRL-----" in crl else "invalid" if crl else "absent"}) }}
    _lookup-certificate:
      template: |
        {% from "_secrets" import find, declare_key_pair %}
        {% set secret = result_of(find, "secrets", *key) %}
        {% call try_part(field=name, severity="warning") %}
          {% set path = secret and result_of(declare_key_pair, secret, invalid="") %}
          {{ returns(path and {"path": path, "names": certificate_names(path)}) }}
        {% endcall %}
    _lookup-check:
      template: |
        {{ returns({"Err": "it needs the library annotations"}) }}
        {% with check = key[0] | fromjson %}{% include "_request-checks" ignore missing %}{% endwith %}
    _lookup-key-pair:
      template: |
        {% from "_secrets" import find, read %}
        {% set secret = result_of(find, "secrets", *key) %}
        {{ returns(secret and {"error": certificate_error(result_of(read, secret, "tls.crt", ""), result_of(read, secret, "tls.key", ""))}) }}
    _lookup-raw-text:
      template: |
        {% call try_part(field=name) %}
          {% if untrusted_tenants %}{{ fail("the setting untrusted_tenants does not allow HAProxy directives", hint="remove the annotation") }}{% endif %}
          {{ "" | raw }}{{ returns(true) }}
        {% endcall %}
    _lookup-rules:
      template: |
        {# Returns whether the rules of a backend can be printed. #}
        {% call try_part(field=name) %}
          {% set printable %}{% with rules = key[0] %}{% include "_backend-rules" %}{% endwith %}{% endset %}{{ returns(true) }}
        {% endcall %}
    _lookup-secret-file:
      template: |
        {# Declares the file `name` for a server keyword. Its path is none without the Secret, and empty without the entry. #}
        {% from "_secrets" import find, read, declare_key_pair %}
        {% set secret, entry, keyword = result_of(find, "secrets", key[0], key[1]), key[2], key[3] %}
        {% set pem = result_of(read, secret, entry) %}
        {{ returns(secret and pem and (result_of(declare_key_pair, secret, name) if keyword == "crt" else ca_file(name, pem))) }}
    _lookup-yaml:
      template: |
        {% call try_part(field=name) %}{{ returns(key[0] | fromyaml) }}{% endcall %}
    _route-policy-status:
      template: |
        {% do translate("haptic_policy_status", {"metadata": select_keys(item.metadata, ["namespace", "name"]),
            "targets": item | dig("spec", "targetRefs"), "controller": ingress_controller}) %}
    _route-policy-targets:
      template: |
        {# Emits the targets of the RoutePolicy `item`, leniently, so that a policy with an error closes its routes. #}
        {% set listed = item | dig("spec", "targetRefs") or item | dig("spec", "targetRef") or [] %}
        {% for target in (listed if listed is sequence and listed is not mapping else [listed]) if target is mapping %}
          {% set kind, section = (target.kind or "") | string | lower, (target.sectionName or "") | string %}
          {{ emit("_route-policy-targets", key=[item.metadata.namespace, kind, (target.name or "") | string, section],
              value={"name": item.metadata.name, "section": section}) }}
          {% if kind == "ingress" %}{{ emit("_route-policy-kinds", key=[kind]) }}{% endif %}
        {% endfor %}
    _route-policy:
      template: |
        {# Reads the RoutePolicy `item`. Its targets remain if the unit fails, and are then closed. #}
        {{ on_failure(render="_route-policy-targets") }}
        {% include "_route-policy-targets" %}
        {% call try_part(field="spec") %}
          {% set known = namespace(settings=none) %}
          {% if annotation_vocabularies is defined %}{% from "_annotations" import settings %}{% set known.settings = settings %}{% endif %}
          {% do translate("haptic_policy_options",
              {"metadata": select_keys(item.metadata, ["namespace", "name"]), "spec": item | dig("spec"), "settings": known.settings}) %}
        {% endcall %}
    _secrets:
      template: |
        {# Reads keys and certificates, which never reach a plugin. #}
        {% macro find(resource, namespace_name, name) %}
          {{ returns(resources[resource].get_single(namespace_name, name) if resources[resource] is defined else none) }}
        {% endmacro %}

        {# Returns the text under a key of a Secret or ConfigMap. Without `invalid`, data that is not text is an error. #}
        {% macro read(object, key, invalid=none) %}
          {% set data = object | dig("data", key) or "" %}
          {{ returns(data if object | dig("kind") == "ConfigMap" else object | dig("stringData", key) or data | b64decode(invalid=invalid)) }}
        {% endmacro %}

        {# Declares the key pair of a Secret, and returns its path. #}
        {% macro declare_key_pair(secret, name=none, invalid=none, keep_last=true) %}
          {{ returns(certificate(name or secret.metadata.namespace ~ "_" ~ secret.metadata.name ~ ".pem",
              result_of(read, secret, "tls.crt", invalid), result_of(read, secret, "tls.key", invalid), keep_last=keep_last)) }}
        {% endmacro %}

        {# Returns the PEM text under a key of all sources, which are [resource, namespace, name]. #}
        {% macro join_pem(sources, key) %}
          {% macro text_of(source) %}{{ returns(result_of(read, result_of(find, *source), key) | trim ~ "\n") }}{% endmacro %}
          {{ returns(results_of(text_of, sources) | join) }}
        {% endmacro %}
    _spare-server:
      template: |
        {# Takes the requests while outlier detection has ejected all servers. A cookie of its own lets affinity leave an ejected one. #}
        {{ server(spare, address, port, weight=server_weight, merge=true, disabled=disabled,
            cookie=(spare | hmac_sha256(affinity_cookie_key | default("haptic")))[:16], **resolved.spare_keywords) }}
    backends/40-ingress-closed:
      template: |
        {% from "_grpc" import is_grpc, set_grpc_status %}
        backend haptic-closed from haptic
          http-request set-var(txn.closed_call) int(1) if {{ is_grpc() }}
          http-request return status 403 if { var(txn.closed_call) -m found }
          {{ set_grpc_status(7, "this route is closed", "closed_call") }}
          {% if extraContext | dig("error_pages", "403") %}
          http-request return status 403 default-errorfiles
          {% else %}
          http-request return status 403 content-type text/plain string "this route is closed\n"
          {% endif %}
    backends/50-ingress:
      template: |
        {# Loaded from the start, so that a plain backend needs no reload on HAProxy 3.4. #}
        {% call profile(from="haptic", balance="roundrobin", purpose="a backend without rules") %}{% endcall %}
        {% call profile(from="haptic", balance="roundrobin", purpose="a backend of declare_backend") %}{% include "_last-rules" %}{% endcall %}
        {% call profile(from="haptic", balance="roundrobin", purpose="an Ingress without options") %}
          {% include "ingress-retries" +%}
          {% include "_last-rules" %}
        {% endcall %}
    ingress-backend-rules:
      template: |
        {# Replace this snippet to add rules to each HTTP backend of the Ingress `item`. `backend` has its `name`, `service` and `port`. #}
    ingress-classes:
      template: |
        {# `each_ingress(snippet, field)` renders a snippet for every Ingress of haptic's classes, or only for those that have a field. #}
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
    ingress-retries:
      template: |
        {# A backend may close an idle connection just as HAProxy reuses it. #}
        {% if retry_safe_requests %}
        retry-on conn-failure empty-response
        http-request disable-l7-retry unless { method GET HEAD OPTIONS }
        {% endif %}
    ingress:
      template: |
        {# Declares the backends, map entries and certificates of the Ingress `item`. An error costs only its part. #}
        {{ on_failure(render="_ingress-closed") }}
        {% set metadata = select_keys(item.metadata, ["namespace", "name", "creationTimestamp"]) %}
        {% set spec = translate("haptic_ingress_owned_spec", {"metadata": metadata, "spec": item.spec or {}}) if untrusted_tenants else item.spec %}
        {% macro facts_of(rule) %}{{ returns(collected("ingress-hosts", metadata.namespace, (rule | dig("host") or "") | string)) }}{% endmacro %}
        {% set facts = results_of(facts_of, spec | dig("rules") or []) if annotation_vocabularies is defined else none %}
        {% set context, concerns_all = none, default_annotations or (annotation_vocabularies or {}) | length > 1 %}
        {% if item.metadata.annotations or concerns_all or facts and facts | select | first
            or collected("_route-policy-targets", metadata.namespace, "ingress", metadata.name) %}
          {% from "_ingress-annotations" import context %}
        {% endif %}
        {% for key in item.metadata.labels or {} if key | regex_match("^haptic[.]rs/|ingress[.]kubernetes[.]io/|haproxy[a-z.-]*/")
            and key not in (item.metadata.annotations or {}) %}
          {% do translate("haptic_misplaced_annotations", select_keys(item.metadata.labels, [key])) %}
        {% endfor %}
        {% set declared = translate("haptic_ingress", {"metadata": metadata, "spec": spec, "facts": facts, "annotations": context,
            "normalize_paths": normalize_paths is true, "untrusted_tenants": untrusted_tenants, "tls_passthrough": tls_passthrough is true,
            "needs_outline": _ingress_outlines is true}) %}
        {% if declared.outline %}{% do file("outline_" ~ metadata.namespace ~ "_" ~ metadata.name, declared.outline | tojson, sensitive=true) %}{% endif %}
        {% for key in declared.host_keys %}{{ emit("_ingress-host-users", key=key, value=item) }}{% endfor %}
        {% if declared.rules %}
          {# These apply to every path, so an error in them fails the whole Ingress. #}
          {% set printable %}{% with rules = declared.rules %}{% include "_backend-rules" %}{% endwith %}{% endset %}
        {% endif %}

        {% macro declare(used) %}
          {% call try_part(field=used.field) %}
            {% set wanted = used.backend %}
            {% set own_rules %}
              {% if wanted | dig("kind") != "tcp" %}
                {{- hook("ingress-backend-lines", variables={"item": item, "backend": wanted}) }}
                {%- with backend = wanted %}{% include "ingress-backend-rules" %}{% endwith %}
              {% endif %}
            {% endset %}
            {% include "_backend" %}{{ returns(true) }}
          {% endcall %}
        {% endmacro %}
        {% set is_declared = results_of(declare, declared.backends) %}

        {% macro route(part) %}
          {% set needed = namespace(are_declared=true) %}
          {% for position in part.backends if not is_declared[position] %}{% set needed.are_declared = false %}{% endfor %}
          {% if needed.are_declared %}
            {% call try_part(field=part.field) %}
              {% if part.problem %}{{ fail(part.problem.message, hint=part.problem.hint) }}{% endif %}
              {% for arguments, keys in part.entries %}{% for map, key in keys %}{{ map_entry(map, key=key, **arguments) }}{% endfor %}{% endfor %}
              {{ returns(true) }}
            {% endcall %}
          {% endif %}
        {% endmacro %}
        {% for part in declared.parts %}
          {% if not result_of(route, part) and part.closing %}{% include "_ingress-failed-path" %}{% endif %}
        {% endfor %}
        {% for tls in declared.certificates or [] %}{% include "_ingress-certificate" %}{% endfor %}
    route-declarations:
      template: |
        {# The calls that declare routes and their backends. docs/reference/routes.md describes their arguments. #}

        {# An invalid route is closed. With `on_error="fail"`, it fails the enclosing part instead. #}
        {% macro declare_route(route, on_error="close") %}
          {% set support | trim %}{% if annotation_vocabularies is defined %}policies{% else %}{% include "_route-support" ignore missing %}{% endif %}{% endset %}
          {% for arguments, keys in translate("haptic_route", {"route": dict(route, checks=[]) if route.checks else route, "checks": route.checks or [],
              "on_error": on_error, "encoder": {"normalize_paths": normalize_paths is true, "support": support or "backends", "format": "fragments"}}) %}
            {% for map, key in keys %}{{ map_entry(map, key=key, **arguments) }}{% endfor %}
          {% endfor %}
        {% endmacro %}

        {# Declares a backend with the endpoints of a Service port, or with the rules and servers of a call block. #}
        {% macro declare_backend(name, service=none, protocol=none, balance="roundrobin", mode="http", options={}) %}
          {% if caller is defined %}
            {% set body = caller %}
            {% call backend(name, from="haptic" if mode == "http" else "haptic-tcp", mode=mode, balance=balance,
                hash_type="consistent" if balance | regex_match("^(?:source|uri|hash|hdr|url_param|rdp-cookie)") else none) %}{{ body() }}
              {% if mode == "http" %}{% include "_last-rules" %}{% endif %}
            {% endcall %}
          {% else %}
            {% set own_rules, wanted = none, {"name": name, "namespace": service.namespace, "service": service.name, "port": service.port,
                "kind": "timed" if mode == "http" else mode, "balance": balance, "policy": {"protocol": protocol} if protocol else {}, "options": options or {}} %}
            {% include "_backend" %}
          {% endif %}
        {% endmacro %}

        {# Sends the requests for a host name to a listener. `socket` is the name of a bind and starts with `routes:`. #}
        {% macro add_listener(socket, host, listener) %}
          {{ map_entry("listeners.map", key=[socket, "|", host], value=listener) }}
          {% if host is startingwith("*.") %}
            {{ emit("routing-wildcards", key=["listeners.map", socket]) }}
          {% endif %}
        {% endmacro %}
    routed/10-closed-paths:
      template: |
        {% include ["_closed-by-engine", "_closed-path-rules"] %}
    routed/99-nearby:
      template: |
        {# Prefers the endpoints for this pod's node, then those for its zone. `txn.backend` keeps its value for logs and metrics.
           The rules are the same for every version, so that a pod with an older HAProxy causes no reload in the others. #}
        # Endpoints on this node, and then those in this zone, come first.
        {% for place in ["node", "zone"] %}
          {% set copy %}var(txn.backend),concat(|{{ place }}:"${HAPTIC_{{ place | upper }}-}"),map_str({{ map_file("nearby.map") }}){% endset %}
        use_backend %[{{ copy }}] if { {{ copy }},nbsrv gt 0 }
        {% endfor %}
    units/39-route-policies:
      template: |
        {% if resources.haptic_routepolicies is defined %}
          {{ render_each("_route-policy", resources.haptic_routepolicies.list()) }}
        {% endif %}
    units/46-ingress-host-owners:
      template: |
        {% if untrusted_tenants %}
          {% from "ingress-classes" import each_ingress %}
          {{ each_ingress("_ingress-host-claims") }}
          {{ render_each("_ingress-host-owner", collected_keys("ingress-host-claims")) }}
        {% endif %}
    units/50-ingress:
      template: |
        {% from "ingress-classes" import each_ingress %}
        {{ each_ingress("ingress") }}
    units/54-ingress-shared-paths:
      template: |
        {{ render_each("_ingress-shared-paths", contested("_ingress-host-users")) }}
    units/55-ingress-sharing:
      template: |
        {{ render_each("_ingress-sharing", contested("_ingress-host-users")) }}
    units/69-route-policy-statuses:
      template: |
        {% if resources.haptic_routepolicies is defined %}
          {{ render_each("_route-policy-status", resources.haptic_routepolicies.list()) }}
        {% endif %}
