# Gateway API. The units are in the libraries gateway-listeners and gateway-routes. Each stage emits values for later ones, so a
# change renders only the units that read it. docs/development/routing.md lists the stages.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: gateway
spec:
  revision: "1"
  watchedResources:
    gatewayclasses:
      apiVersions: [gateway.networking.k8s.io/v1, gateway.networking.k8s.io/v1beta1]
      resources: gatewayclasses
      kind: GatewayClass
      optional: true
      indexBy: [metadata.name]
      ignoreFields: [status]
      status: {ownConditions: [Accepted]}
    gateways:
      apiVersions: [gateway.networking.k8s.io/v1, gateway.networking.k8s.io/v1beta1]
      resources: gateways
      kind: Gateway
      optional: true
      ignoreFields: [status]
      status:
        ownConditions: [Accepted, Programmed, ResolvedRefs, Conflicted, OverlappingTLSConfig, InsecureFrontendValidationMode]
    listenersets:
      apiVersion: gateway.networking.k8s.io/v1
      resources: listenersets
      kind: ListenerSet
      optional: true
      ignoreFields: [status]
      status: {ownConditions: [Accepted, Programmed, ResolvedRefs, Conflicted, OverlappingTLSConfig]}
    httproutes:
      apiVersions: [gateway.networking.k8s.io/v1, gateway.networking.k8s.io/v1beta1]
      resources: httproutes
      kind: HTTPRoute
      optional: true
      ignoreFields: [status]
      status:
        ownEntries: [{list: parents, field: controllerName, setting: gateway_controller}]
        ownConditions: [Accepted, ResolvedRefs, PartiallyInvalid]
    grpcroutes:
      apiVersion: gateway.networking.k8s.io/v1
      resources: grpcroutes
      kind: GRPCRoute
      optional: true
      ignoreFields: [status]
      status:
        ownEntries: [{list: parents, field: controllerName, setting: gateway_controller}]
        ownConditions: [Accepted, ResolvedRefs, PartiallyInvalid]
    tlsroutes:
      apiVersions: [gateway.networking.k8s.io/v1, gateway.networking.k8s.io/v1alpha3, gateway.networking.k8s.io/v1alpha2]
      resources: tlsroutes
      kind: TLSRoute
      optional: true
      ignoreFields: [status]
      status:
        ownEntries: [{list: parents, field: controllerName, setting: gateway_controller}]
        ownConditions: [Accepted, ResolvedRefs, PartiallyInvalid]
    tcproutes:
      apiVersions: [gateway.networking.k8s.io/v1, gateway.networking.k8s.io/v1alpha2]
      resources: tcproutes
      kind: TCPRoute
      optional: true
      ignoreFields: [status]
      status:
        ownEntries: [{list: parents, field: controllerName, setting: gateway_controller}]
        ownConditions: [Accepted, ResolvedRefs, PartiallyInvalid]
    referencegrants:
      apiVersions: [gateway.networking.k8s.io/v1, gateway.networking.k8s.io/v1beta1]
      resources: referencegrants
      kind: ReferenceGrant
      optional: true
    backendtlspolicies:
      apiVersions: [gateway.networking.k8s.io/v1, gateway.networking.k8s.io/v1alpha3]
      resources: backendtlspolicies
      kind: BackendTLSPolicy
      optional: true
      ignoreFields: [status]
      status:
        ownEntries: [{list: ancestors, field: controllerName, setting: gateway_controller}]
        ownConditions: [Accepted, ResolvedRefs]
    namespaces:
      apiVersion: v1
      resources: namespaces
      indexBy: [metadata.name]
    # Only CA certificates are read, so the other ConfigMaps stay out of memory.
    configmaps:
      apiVersion: v1
      resources: configmaps
      store: on-demand
  ownedResources:
    services: {apiVersion: v1, resources: services, scope: Namespace}
  extraContext:
    gateway_controller: haptic.rs/gateway
    gateway_services:
      enabled: false
      type: LoadBalancer
      selector: {}
      labels: {}
      annotations: {}
      external_traffic_policy: ""
      aliases: false
    gateway_ports: {first: 20000, count: 1000}
    gateway_addresses: []
  extraContextSchema:
    gateway_controller: {description: The `spec.controllerName` of the GatewayClasses to serve., type: string, minLength: 1}
    gateway_services:
      description: The Service that gives each Gateway its address.
      type: object
      properties:
        enabled: {description: Creates a Service for each Gateway. Otherwise listeners bind their own ports., type: boolean}
        type: {description: The type of the Services., type: string, enum: [LoadBalancer, NodePort, ClusterIP]}
        selector: {description: The labels of the HAProxy pods., type: object, additionalProperties: {type: string}}
        labels: {description: Labels that override those of `spec.infrastructure`., type: object, additionalProperties: {type: string}}
        annotations:
          description: Annotations that override those of `spec.infrastructure`.
          type: object
          additionalProperties: {type: string}
        external_traffic_policy: {description: The `externalTrafficPolicy` of the Services., type: string, enum: ["", Cluster, Local]}
        aliases:
          description: Also creates an ExternalName Service in the Gateway's namespace. Needs `ownedResources.services` with the scope `Cluster`.
          type: boolean
    gateway_ports:
      description: The pod ports behind the Services. Each port of each Gateway takes one.
      type: object
      properties:
        first: {description: The first pod port for Gateways., type: integer, minimum: 1024, maximum: 65535}
        count: {description: The number of pod ports for Gateways., type: integer, minimum: 1, maximum: 10000}
    gateway_addresses:
      description: The IP addresses or host names that Gateways without a Service report in their status.
      type: array
      maxItems: 16
      items: {type: string, minLength: 1}
  templateSnippets:
    frontends/79-gateway-services:
      template: |
        {% if gateway_services.enabled and resources.gateways is defined %}
          {{ render_each("_gateway-existing-service", resources.services.select("metadata.namespace", [installation.namespace])) }}
        {% endif %}
    # The annotation divides the classes among installations that have the same controller name.
    frontends/80-gateway-classes:
      template: |
        {% if resources.gatewayclasses is defined and resources.gateways is defined %}
          {% set own = namespace(classes=[]) %}
          {% for class in resources.gatewayclasses.select("spec.controllerName", [gateway_controller])
              if class | dig("metadata", "annotations", "haptic.rs/controller-namespace") in [none, installation.namespace] %}
            {% set own.classes = own.classes + [class] %}
          {% endfor %}
          {{ render_each("gateway-class", own.classes) }}
        {% endif %}
    frontends/81-gateway-claims:
      template: |
        {% set classes = collected_keys("gateway-classes") | map("first") | list %}
        {% if classes %}
          {{ render_each("gateway-claims", resources.gateways.select("spec.gatewayClassName", classes)) }}
          {{ render_each("gateway-set-claims", resources.listenersets.list() if resources.listenersets is defined else []) }}
        {% endif %}
    frontends/82-gateway-ports:
      template: |
        {{ render_each("gateway-pod-ports" if gateway_services.enabled else "gateway-own-ports", ["all"]) }}
        {{ render_each("gateway-port", collected_keys("gateway-port-claims") | map("batch", 2) | map("first") | unique) }}
    frontends/83-gateway-listeners:
      template: |
        {% set classes = collected_keys("gateway-classes") | map("first") | list %}
        {% if classes %}
          {{ render_each("gateway-listeners", resources.gateways.select("spec.gatewayClassName", classes)) }}
          {{ render_each("gateway-set-listeners", resources.listenersets.list() if resources.listenersets is defined else []) }}
        {% endif %}
    frontends/84-gateway:
      template: |
        {% set classes = collected_keys("gateway-classes") | map("first") | list %}
        {% set modes = collected_keys("gateway-modes") | map("first") | list %}
        {% if modes %}
        {% set ports = collected_keys("gateway-sockets") | map("batch", 2) | map("first") | unique | list %}
        {% set gateways = resources.gateways.select("spec.gatewayClassName", classes) %}
        {% if "http" in modes or "https" in modes %}
        {% include "gateway-http-frontend" %}
        {% endif %}
        {% if "passthrough" in modes or "terminate" in modes %}
        {% include "gateway-tls-frontend" %}
        {% endif %}
        {% if "tcp" in modes or "terminate" in modes %}
        {% include "gateway-tcp-frontend" %}
        {% endif %}
        {% endif %}
    gateway-http-frontend:
      template: |
        {% from "frontend-macros" import with_shortcuts %}
        {% from "routing-listeners" import with_listeners %}
        {% from "_gateway-clients" import verify_clients, with_identity %}
        {% set rules = hook("frontend") ~ hook("frontend-gateway") %}
        frontend gateway from haptic
          {{ render_each("gateway-http-binds", ports) }}
          {% if "mtls" in modes %}
          {{ render_each("_gateway-http-clients", ports) }}
          {{ verify_clients("gateway-clients") }}
          {% endif %}
          {{ with_shortcuts(with_listeners(with_identity(rules) if "mtls" in modes else rules)) }}
          default_backend haptic-invalid
        {% if "mtls" in modes %}

        backend gateway-clients from haptic
          stick-table type binary len 32 size 100k expire 1h store gpt0
        {% endif %}
    _gateway-clients:
      template: |
        {# HAProxy shares one session cache among all sockets and does not verify a resumed session again. A certificate therefore
           counts only if a full handshake on the same socket has verified it. #}
        {% macro verify_clients(table) %}
        acl gateway_mtls always_false
        acl gateway_validates always_false
        tcp-request session set-var(sess.socket) so_name if gateway_validates { ssl_c_used } { ssl_c_verify 0 }
        tcp-request session track-sc2 ssl_c_sha1,hex,concat(,sess.socket),sha2 table {{ table }} if { var(sess.socket) -m found }
        tcp-request session sc-set-gpt0(2) 1 if { var(sess.socket) -m found } !{ ssl_fc_is_resumed }
        tcp-request session set-var(sess.gateway_client) int(1) if { var(sess.socket) -m found } { sc_get_gpt0(2) eq 1 }
        tcp-request session reject if gateway_mtls !{ var(sess.gateway_client) -m found }
        {% endmacro %}

        {# The comment causes a reload when the CAs or revocation lists change, which discards all sessions and the table. #}
        {% macro mark_socket(port, name) %}
        # clients of {{ name }}: {{ ((port.client_authorities ~ (port.client_revocations or "")) | sha256)[:32] }}
        acl gateway_validates so_name -m str {{ name }}
        {% if port.client_validation != "AllowInsecureFallback" %}
        acl gateway_mtls so_name -m str {{ name }}
        {% endif %}
        {% endmacro %}

        {# CGI-style servers treat `_` as `-`. The rules precede the routes' filters. #}
        {% set identity %}
        acl gateway_identifies always_false
        http-request set-var(req.gateway_identifies) int(1) if gateway_identifies
        {% for prefix in ["ssl-client-", "ssl-client_", "ssl_client-", "ssl_client_"] %}
        http-request del-header {{ prefix }} -m beg if { var(req.gateway_identifies) -m found }
        {% endfor %}
        http-request set-header ssl-client-verify %[ssl_c_used,iif(FAILED,NONE)] if { var(req.gateway_identifies) -m found } gateway_validates
        http-request set-header ssl-client-verify SUCCESS if { var(sess.gateway_client) -m found }
        http-request set-header ssl-client-subject-dn %[ssl_c_s_dn(,0,rfc2253)] if { var(sess.gateway_client) -m found }
        http-request set-header ssl-client-issuer-dn %[ssl_c_i_dn(,0,rfc2253)] if { var(sess.gateway_client) -m found }
        #listener-lookup
        {% endset %}
        {% macro with_identity(rules) %}{{ rules | replace("#listener-lookup", identity) }}{% endmacro %}
    # All listeners of a Gateway that validates clients remove the identity headers, because they can share backends.
    _gateway-http-clients:
      template: |
        {% from "_gateway-clients" import mark_socket %}
        {% set port = collected("gateway-ports", item) | first %}
        {% if collected("gateway-ports", item[0]) | selectattr("client_validation") | list %}
        acl gateway_identifies so_name -m str {{ port.socket }}
        {% endif %}
        {% if port.client_validation %}
        {{ mark_socket(port, port.socket) }}
        {% endif %}
    _gateway-stream-clients:
      template: |
        {% from "_gateway-clients" import mark_socket %}
        {% set port = collected("gateway-ports", item) | first %}
        {% if port.client_validation %}
        {{ mark_socket(port, port.socket ~ "/tls") }}
        {% endif %}
    # Routes by SNI name without decrypting. Listeners that terminate TLS on the same port take a second hop.
    gateway-tls-frontend:
      template: |
        {% from "log-macros" import log_connections %}
        {% from "routing-rules" import find_route, select_target, tcp_rule %}
        frontend gateway-tls from haptic-tcp
          {{ render_each("gateway-tls-binds", ports) }}
          {% include "frontend/00-accept-proxy" %}
          {{ log_connections([["host", "var(txn.host),bytes(0,256)", "text"], ["route", "var(txn.route)", "text"], ["backend", "%b", "word"]]) }}
          tcp-request inspect-delay {{ request_timeout }}
          tcp-request content reject unless { req.ssl_hello_type 1 }
          tcp-request content reject if { req.ssl_sni -m sub / }
          {{ find_route(tcp_rule(), "req.ssl_sni,lower", "str(/)", "none") }}
          {{ select_target(tcp_rule(), "none") }}
          tcp-request content set-log-level silent if { var(txn.backend) -m beg gateway-hop: }
          use_backend %[var(txn.backend)]

        {{ render_each("gateway-hops", gateways) }}
    gateway-tcp-frontend:
      template: |
        {% from "log-macros" import log_connections %}
        {% from "routing-rules" import find_route, select_target, tcp_rule %}
        {% from "_gateway-clients" import verify_clients %}
        frontend gateway-tcp from haptic-tcp
          {{ render_each("gateway-tcp-binds", ports) }}
          {% include "frontend/00-accept-proxy" %}
          {% if "stream-mtls" in modes %}
          {{ render_each("_gateway-stream-clients", ports) }}
          stick-table type binary len 32 size 100k expire 1h store gpt0
          {{ verify_clients("gateway-tcp") }}
          {% endif %}
          {{ log_connections([["route", "var(txn.route)", "text"], ["backend", "%b", "word"]]) }}
          {{ find_route(tcp_rule(), "ssl_fc_sni,lower", "str(/)", "none") }}
          {{ select_target(tcp_rule(), "none") }}
          use_backend %[var(txn.backend)]
    # Loaded from the start, so that a new backend needs no reload on HAProxy 3.4.
    backends/60-gateway:
      template: |
        {% call profile(from="haptic", balance="roundrobin") %}
          {% include "ingress-retries" %}
          {% include "routing-backend" %}
        {% endcall %}
        {% call profile(from="haptic-tcp", mode="tcp", balance="leastconn") %}{% endcall %}
    units/60-gateway-policies:
      template: |
        {% if resources.backendtlspolicies is defined and collected_keys("gateway-classes") %}
          {{ render_each("gateway-policy", resources.backendtlspolicies.list()) }}
        {% endif %}
    units/61-gateway-httproutes:
      template: |
        {% if resources.httproutes is defined and collected_keys("gateway-classes") %}
          {{ render_each("gateway-httproute", resources.httproutes.list()) }}
        {% endif %}
    units/62-gateway-grpcroutes:
      template: |
        {% if resources.grpcroutes is defined and collected_keys("gateway-classes") %}
          {{ render_each("gateway-grpcroute", resources.grpcroutes.list()) }}
        {% endif %}
    units/63-gateway-tlsroutes:
      template: |
        {% if resources.tlsroutes is defined and collected_keys("gateway-classes") %}
          {{ render_each("gateway-tlsroute", resources.tlsroutes.list()) }}
        {% endif %}
    units/64-gateway-tcproutes:
      template: |
        {% if resources.tcproutes is defined and collected_keys("gateway-classes") %}
          {{ render_each("gateway-tcproute", resources.tcproutes.list()) }}
        {% endif %}
    units/65-gateway-backends:
      template: |
        {{ render_each("gateway-backend", collected_keys("gateway-backends")) }}
    units/66-gateway-statuses:
      template: |
        {% set classes = collected_keys("gateway-classes") | map("first") | list %}
        {% if classes %}
          {% set gateways = resources.gateways.select("spec.gatewayClassName", classes) %}
          {{ render_each("gateway-service", gateways if gateway_services.enabled else []) }}
          {{ render_each("gateway-status", gateways) }}
          {{ render_each("gateway-set-status", resources.listenersets.list() if resources.listenersets is defined else []) }}
          {{ render_each("gateway-policy-status", resources.backendtlspolicies.list() if resources.backendtlspolicies is defined else []) }}
        {% endif %}
    units/67-gateway-kept-services:
      template: |
        {% if gateway_services.enabled and resources.gateways is defined %}
          {{ render_each("_gateway-keep-service", resources.gateways.list()) }}
        {% endif %}
    gateway-class:
      template: |
        {% from "gateway-conditions" import condition %}
        {% set problem = ["InvalidParameters", "haptic has no GatewayClass parameters; remove spec.parametersRef"]
            if item.spec.parametersRef else none %}
        {% set out = namespace(conditions=[]) %}
        {{ condition(out, "Accepted", problem) }}
        {% set features = namespace(list=[]) %}
        {% for name in [
            "BackendTLSPolicy", "GRPCRoute", "GRPCRouteNamedRouteRule", "Gateway", "GatewayAddressEmpty",
            "GatewayBackendClientCertificate", "GatewayFrontendClientCertificateValidation",
            "GatewayFrontendClientCertificateValidationInsecureFallback", "GatewayHTTPListenerIsolation",
            "GatewayHTTPSListenerDetectMisdirectedRequests", "GatewayInfrastructure", "GatewayPort8080", "GatewayStaticAddresses",
            "HTTPRoute", "HTTPRoute303RedirectStatusCode", "HTTPRoute307RedirectStatusCode", "HTTPRoute308RedirectStatusCode",
            "HTTPRouteBackendProtocolH2C", "HTTPRouteBackendProtocolWebSocket", "HTTPRouteBackendRequestHeaderModification",
            "HTTPRouteBackendTimeout", "HTTPRouteCORS", "HTTPRouteDestinationPortMatching", "HTTPRouteHostRewrite",
            "HTTPRouteMethodMatching", "HTTPRouteNamedRouteRule", "HTTPRouteParentRefPort", "HTTPRoutePathRedirect",
            "HTTPRoutePathRewrite", "HTTPRoutePortRedirect", "HTTPRouteQueryParamMatching", "HTTPRouteRequestMirror",
            "HTTPRouteRequestMultipleMirrors", "HTTPRouteRequestPercentageMirror", "HTTPRouteRequestTimeout",
            "HTTPRouteResponseHeaderModification", "HTTPRouteRetry", "HTTPRouteRetryBackendTimeout",
            "HTTPRouteRetryConnectionError", "HTTPRouteSchemeRedirect", "ListenerSet", "ReferenceGrant", "TCPRoute", "TLSRoute",
            "TLSRouteModeMixed", "TLSRouteModeTerminate"] %}
          {% set features.list = features.list + [{"name": name}] %}
        {% endfor %}
        {{ status(item, {"conditions": out.conditions, "supportedFeatures": features.list}) }}
        {{ emit("gateway-classes", key=[item.metadata.name], value=problem is none) }}
    # A problem is [reason, message], or none.
    gateway-conditions:
      template: |
        {# Appends a condition to `out.conditions`, and reports a problem as a finding unless `report` is false. #}
        {% macro condition(out, type, problem, subject="", report=true) %}
          {% set out.conditions = out.conditions + [{"type": type, "status": "False" if problem else "True",
              "reason": problem[0] if problem else type, "message": problem[1] if problem else ""}] %}
          {% if problem and report %}
            {{ warn(subject ~ problem[1], reason=problem[0], severity="error" if type == "Accepted" else "warning") }}
          {% endif %}
        {% endmacro %}

        {# Appends a condition that is present only while it is true. #}
        {% macro flag(out, type, problem) %}
          {% if problem %}
            {% set out.conditions = out.conditions + [{"type": type, "status": "True", "reason": problem[0], "message": problem[1]}] %}
          {% endif %}
        {% endmacro %}
    # The macros that answer a question print `true` or nothing.
    gateway-permissions:
      template: |
        {% macro is_granted(kind, from, to_kind, to, name) %}
          {%- if from == to %}true
          {%- elif resources.referencegrants is defined %}
            {%- for grant in resources.referencegrants.fetch(to) %}
              {%- for source in grant | dig("spec", "from") or []
                  if [source | dig("group"), source | dig("kind"), source | dig("namespace")] == ["gateway.networking.k8s.io", kind, from] %}
                {%- for target in grant.spec.to or []
                    if not target.group and target | dig("kind") == to_kind and (target.name or name) == name %}true
                {%- endfor %}
              {%- endfor %}
            {%- endfor %}
          {%- endif %}
        {%- endmacro %}

        {# Tests whether `policy`, which has `from` and `selector` and belongs to an object in `own`, admits the namespace `name`. #}
        {% macro admits(policy, own, name) %}
          {%- if policy.from == "All" or (policy.from == "Same" and own == name) %}true
          {%- elif policy.from == "Selector" and policy.selector is mapping %}
            {%- set labels = dict(resources.namespaces.get_single(name) | dig("metadata", "labels") or {}, **{"kubernetes.io/metadata.name": name}) %}
            {%- set result = namespace(matches=true) %}
            {%- for key, value in (policy.selector.matchLabels or {}) | items if labels | dig(key) != value %}
              {%- set result.matches = false %}
            {%- endfor %}
            {%- for term in policy.selector.matchExpressions or [] %}
              {%- set listed = labels | dig(term.key) in (term | dig("values") or []) %}
              {%- if not {"In": listed, "NotIn": not listed, "Exists": term.key in labels, "DoesNotExist": term.key not in labels}[term.operator] %}
                {%- set result.matches = false %}
              {%- endif %}
            {%- endfor %}
            {%- if result.matches %}true{% endif %}
          {%- endif %}
        {%- endmacro %}

        {# Tests whether a host name, which may be empty or a wildcard, matches everything that `other` matches. #}
        {% macro covers(name, other) %}
          {%- if not name or name == other or (name is startingwith("*.") and other is endingwith(name[1:])) %}true{% endif %}
        {%- endmacro %}
    gateway-certificates:
      template: |
        {% from "gateway-permissions" import is_granted %}

        {# Reads a reference to a TLS Secret into `out.pair`. A Secret with unusable content sets both `out.pair` and `out.problem`. #}
        {% macro read_key_pair(out, ref, kind, own, reason) %}
          {% set from = ref.namespace or own %}
          {% set label = "Secret " ~ from ~ "/" ~ ref.name %}
          {% set out.pair = none %}
          {% if ref.group or (ref.kind or "Secret") != "Secret" %}
            {% set out.problem = [reason, "the certificate " ~ ref.name ~ " is not a Secret; refer to a TLS Secret"] %}
          {% elif not is_granted(kind, own, "Secret", from, ref.name) %}
            {% set out.problem = ["RefNotPermitted", "no ReferenceGrant allows " ~ label ~ "; create one in its namespace"] %}
          {% elif not resources.secrets.get_single(from, ref.name) %}
            {% set out.problem = [reason, label ~ " does not exist; create it"] %}
          {% else %}
            {% set secret = resources.secrets.get_single(from, ref.name) %}
            {% set out.pair = {"file": from ~ "_" ~ ref.name ~ ".pem", "label": label,
                "certificate": secret | dig("stringData", "tls.crt") or ((secret | dig("data", "tls.crt") or "") | b64decode(invalid="")),
                "key": secret | dig("stringData", "tls.key") or ((secret | dig("data", "tls.key") or "") | b64decode(invalid=""))} %}
            {% set error = certificate_error(out.pair.certificate, out.pair.key) %}
            {% if error %}
              {% set out.problem = [reason, label ~ " is not usable: " ~ error] %}
            {% endif %}
          {% endif %}
        {% endmacro %}

        {# Joins the valid CA certificates of `refs` in `out.pem`, and sets `out.problem` if one is invalid. #}
        {% macro read_authorities(out, refs, kind, own, kind_reason) %}
          {% set out.pem = "" %}
          {% for ref in refs %}
            {% set from = ref.namespace or own %}
            {% set label = ref.kind ~ " " ~ from ~ "/" ~ ref.name %}
            {% if ref.group or ref.kind not in ["ConfigMap", "Secret"] %}
              {% set out.problem = [kind_reason, label ~ " cannot hold a CA certificate; refer to a ConfigMap or Secret"] %}
            {% elif not is_granted(kind, own, ref.kind, from, ref.name) %}
              {% set out.problem = ["RefNotPermitted", "no ReferenceGrant allows " ~ label ~ "; create one in its namespace"] %}
            {% else %}
              {% set object = (resources.secrets if ref.kind == "Secret" else resources.configmaps).get_single(from, ref.name) %}
              {% set data = object | dig("data", "ca.crt") or "" %}
              {% set pem = (object | dig("stringData", "ca.crt") or data | b64decode(invalid="")) if ref.kind == "Secret" else data %}
              {% set error = "it does not exist" if not object else "it has no key ca.crt" if not pem else ca_error(pem) %}
              {% if error %}
                {% set out.problem = ["InvalidCACertificateRef", label ~ " is not usable: " ~ error] %}
              {% else %}
                {% set out.pem = out.pem ~ pem | trim ~ "\n" %}
              {% endif %}
            {% endif %}
          {% endfor %}
        {% endmacro %}
  validationTests:
    gateway-routes-need-a-grant-for-other-namespaces:
      # Pinned, so that the operator's settings cannot fail the library's own tests.
      extraContext: {gateway_controller: haptic.rs/gateway, gateway_services: {enabled: false}}
      fixtures:
        gatewayclasses: [{metadata: {name: test}, spec: {controllerName: haptic.rs/gateway}}]
        gateways:
          - metadata: {namespace: shop, name: edge}
            spec: {gatewayClassName: test, listeners: [{name: http, protocol: HTTP, port: 64080}]}
        services:
          - {metadata: {namespace: shop, name: web}, spec: {ports: [{port: 80}]}}
          - {metadata: {namespace: bank, name: web}, spec: {ports: [{port: 80}]}}
        httproutes:
          - metadata: {namespace: shop, name: web}
            spec:
              parentRefs: [{name: edge}]
              rules:
                - backendRefs: [{name: web, port: 80}]
                - {matches: [{path: {type: Exact, value: /pay}}], backendRefs: [{namespace: bank, name: web, port: 80}]}
      assertions:
        - {type: contains, target: "map:routes.map", pattern: "/http\\|\\|/ shop__web_80\\|"}
        - {type: contains, target: "map:routes.map", pattern: "/http\\|\\|/pay/\\? haptic-invalid\\|"}
        - {type: contains, target: "status:httproutes/shop/web", pattern: "reason: RefNotPermitted"}
