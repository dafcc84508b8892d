# The templates of this library for interface 2 of the request engine. They get only security fixes.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: gateway
  annotations:
    haptic.rs/library-edition: v3
    haptic.rs/engine-interface: '2'
spec:
  revision: '1'
  requires:
    libraries:
    - base
    - ingress
    - routing
    - gateway-listeners
    - gateway-routes
    plugins:
    - gateway-api
  watchedResources:
    gatewayclasses:
      apiVersions:
      - gateway.networking.k8s.io/v1
      - gateway.networking.k8s.io/v1beta1
      resources: gatewayclasses
      kind: GatewayClass
      optional: true
      indexBy:
      - metadata.name
      ignoreFields:
      - status
      status:
        ownConditions:
        - Accepted
        - SupportedVersion
    gateways:
      apiVersions:
      - gateway.networking.k8s.io/v1
      - gateway.networking.k8s.io/v1beta1
      resources: gateways
      kind: Gateway
      optional: true
      ignoreFields:
      - status
      status:
        ownConditions:
        - Accepted
        - Programmed
        - ResolvedRefs
        - Conflicted
        - OverlappingTLSConfig
        - InsecureFrontendValidationMode
    listenersets:
      apiVersion: gateway.networking.k8s.io/v1
      resources: listenersets
      kind: ListenerSet
      optional: true
      ignoreFields:
      - status
      status:
        ownConditions:
        - Accepted
        - Programmed
        - ResolvedRefs
        - Conflicted
        - OverlappingTLSConfig
    httproutes:
      apiVersions:
      - gateway.networking.k8s.io/v1
      - gateway.networking.k8s.io/v1beta1
      resources: httproutes
      kind: HTTPRoute
      optional: true
      enableValidationWebhook: true
      lenientAdmission:
        warnReasons:
        - NoMatchingParent
        - NotAllowedByListeners
        - NoMatchingListenerHostname
        - ListenerNotUsable
        - HostnameConflict
        - RouteConflict
        - UnresolvedReference
        - ReferenceNotPermitted
        - RefNotPermitted
        - BackendNotFound
      ignoreFields:
      - status
      status:
        ownEntries:
        - list: parents
          field: controllerName
          setting: gateway_controller
        ownConditions:
        - Accepted
        - ResolvedRefs
        - PartiallyInvalid
        - Programmed
        - BackendsAvailable
    grpcroutes:
      apiVersion: gateway.networking.k8s.io/v1
      resources: grpcroutes
      kind: GRPCRoute
      optional: true
      enableValidationWebhook: true
      lenientAdmission:
        warnReasons:
        - NoMatchingParent
        - NotAllowedByListeners
        - NoMatchingListenerHostname
        - ListenerNotUsable
        - HostnameConflict
        - RouteConflict
        - UnresolvedReference
        - ReferenceNotPermitted
        - RefNotPermitted
        - BackendNotFound
      ignoreFields:
      - status
      status:
        ownEntries:
        - list: parents
          field: controllerName
          setting: gateway_controller
        ownConditions:
        - Accepted
        - ResolvedRefs
        - PartiallyInvalid
        - Programmed
        - BackendsAvailable
    tlsroutes:
      apiVersions:
      - gateway.networking.k8s.io/v1
      - gateway.networking.k8s.io/v1alpha3
      - gateway.networking.k8s.io/v1alpha2
      resources: tlsroutes
      kind: TLSRoute
      optional: true
      enableValidationWebhook: true
      lenientAdmission:
        warnReasons:
        - NoMatchingParent
        - NotAllowedByListeners
        - NoMatchingListenerHostname
        - ListenerNotUsable
        - HostnameConflict
        - RouteConflict
        - UnresolvedReference
        - ReferenceNotPermitted
        - RefNotPermitted
        - BackendNotFound
      ignoreFields:
      - status
      status:
        ownEntries:
        - list: parents
          field: controllerName
          setting: gateway_controller
        ownConditions:
        - Accepted
        - ResolvedRefs
        - PartiallyInvalid
        - Programmed
        - BackendsAvailable
    tcproutes:
      apiVersions:
      - gateway.networking.k8s.io/v1
      - gateway.networking.k8s.io/v1alpha2
      resources: tcproutes
      kind: TCPRoute
      optional: true
      enableValidationWebhook: true
      lenientAdmission:
        warnReasons:
        - NoMatchingParent
        - NotAllowedByListeners
        - NoMatchingListenerHostname
        - ListenerNotUsable
        - HostnameConflict
        - RouteConflict
        - UnresolvedReference
        - ReferenceNotPermitted
        - RefNotPermitted
        - BackendNotFound
      ignoreFields:
      - status
      status:
        ownEntries:
        - list: parents
          field: controllerName
          setting: gateway_controller
        ownConditions:
        - Accepted
        - ResolvedRefs
        - PartiallyInvalid
        - Programmed
        - BackendsAvailable
    referencegrants:
      apiVersions:
      - gateway.networking.k8s.io/v1
      - gateway.networking.k8s.io/v1beta1
      resources: referencegrants
      kind: ReferenceGrant
      optional: true
    backendtlspolicies:
      apiVersions:
      - gateway.networking.k8s.io/v1
      - gateway.networking.k8s.io/v1alpha3
      resources: backendtlspolicies
      kind: BackendTLSPolicy
      optional: true
      enableValidationWebhook: true
      lenientAdmission:
        warnReasons:
        - Conflicted
        - TargetNotFound
        - NoValidCACertificate
        - UnresolvedReference
      ignoreFields:
      - status
      status:
        ownEntries:
        - list: ancestors
          field: controllerName
          setting: gateway_controller
        ownConditions:
        - Accepted
        - ResolvedRefs
    namespaces:
      apiVersion: v1
      resources: namespaces
      indexBy:
      - metadata.name
    configmaps:
      apiVersion: v1
      resources: configmaps
      store: on-demand
  ownedResources:
    services:
      apiVersion: v1
      resources: services
      scope: Namespace
  extraContext:
    gateway_controller: haptic.rs/gateway
    gateway_services:
      enabled: false
      type: LoadBalancer
      selector: {}
      labels: {}
      annotations: {}
      external_traffic_policy: ''
      ip_family_policy: ''
      ip_families: []
      load_balancer_class: ''
      source_ranges: []
      inherited:
        type: ''
        load_balancer_class: ''
        source_ranges: []
        annotations: {}
      aliases: false
    gateway_ports:
      first: 20000
      count: 1000
    gateway_addresses: []
    shared_gateways: []
  extraContextSchema:
    gateway_controller:
      description: The `spec.controllerName` of the GatewayClasses to serve.
      type: string
      minLength: 1
    gateway_services:
      description: The Service that gives each Gateway its address.
      type: object
      properties:
        enabled:
          description: Creates a Service for each Gateway. Otherwise listeners bind their own ports.
          type: boolean
        type:
          description: The type of the Services.
          type: string
          enum:
          - LoadBalancer
          - NodePort
          - ClusterIP
        selector:
          description: The labels of the HAProxy pods.
          type: object
          additionalProperties:
            type: string
        labels:
          description: Labels that override those of `spec.infrastructure`.
          type: object
          additionalProperties:
            type: string
        annotations:
          description: Annotations that override those of `spec.infrastructure`.
          type: object
          additionalProperties:
            type: string
        external_traffic_policy:
          description: The `externalTrafficPolicy` of the Services.
          type: string
          enum:
          - ''
          - Cluster
          - Local
        ip_family_policy:
          description: The `ipFamilyPolicy` of the Services.
          type: string
          enum:
          - ''
          - SingleStack
          - PreferDualStack
          - RequireDualStack
        ip_families:
          description: The `ipFamilies` of the Services.
          type: array
          maxItems: 2
          items:
            type: string
            enum:
            - IPv4
            - IPv6
        load_balancer_class:
          description: The `loadBalancerClass` of new Services of the type LoadBalancer.
          type: string
        source_ranges:
          description: The `loadBalancerSourceRanges` of Services of the type LoadBalancer.
          type: array
          items:
            type: string
            minLength: 1
        inherited:
          description: Settings for Services that have no load balancer yet. A load balancer keeps those that it was created with. The chart derives them from the Service of the Ingresses.
          type: object
          properties:
            type:
              description: Replaces `type`.
              type: string
              enum:
              - ''
              - NodePort
              - ClusterIP
            load_balancer_class:
              description: The default of `load_balancer_class`.
              type: string
            source_ranges:
              description: The default of `source_ranges`.
              type: array
              items:
                type: string
                minLength: 1
            annotations:
              description: Defaults for `annotations`.
              type: object
              additionalProperties:
                type: string
        aliases:
          description: Also creates an ExternalName Service in the Gateway's namespace. Needs `ownedResources.services` with the scope `Cluster`.
          type: boolean
    gateway_ports:
      description: The pod ports behind the Services. Each port of each Gateway takes one.
      type: object
      properties:
        first:
          description: The first pod port for Gateways.
          type: integer
          minimum: 1024
          maximum: 65535
        count:
          description: The number of pod ports for Gateways.
          type: integer
          minimum: 1
          maximum: 10000
        udp_in_use:
          description: The ports of the range that something else uses for UDP. A listener on one of them gets no HTTP/3.
          type: array
          items:
            type: integer
            minimum: 1
            maximum: 65535
    gateway_addresses:
      description: The IP addresses or host names that Gateways without a Service report in their status.
      type: array
      maxItems: 16
      items:
        type: string
        minLength: 1
    shared_gateways:
      description: Gateways, as `NAMESPACE/NAME`, that get no Service. Their HTTP and HTTPS listeners share the addresses and ports of the Ingresses.
      type: array
      items:
        type: string
        pattern: ^[a-z0-9-]+/[a-z0-9.-]+$
  validationTests:
    gateway-routes-need-a-grant-for-other-namespaces:
      extraContext:
        gateway_controller: haptic.rs/gateway
        gateway_services:
          enabled: false
        default_annotations: false
      fixtures:
        gatewayclasses:
        - metadata:
            name: test
          spec:
            controllerName: haptic.rs/gateway
        gateways:
        - metadata:
            namespace: shop
            name: edge
          spec:
            gatewayClassName: test
            listeners:
            - name: http
              protocol: HTTP
              port: 64080
        services:
        - metadata:
            namespace: shop
            name: web
          spec:
            ports:
            - port: 80
        - metadata:
            namespace: bank
            name: web
          spec:
            ports:
            - port: 80
        httproutes:
        - metadata:
            namespace: shop
            name: web
          spec:
            parentRefs:
            - name: edge
            rules:
            - backendRefs:
              - name: web
                port: 80
            - matches:
              - path:
                  type: Exact
                  value: /pay
              backendRefs:
              - namespace: bank
                name: web
                port: 80
      assertions:
      - type: contains
        target: map:routes.map
        pattern: /http\|\|/ shop__web_80\|
      - type: contains
        target: map:routes.map
        pattern: /http\|\|/pay/\? haptic-invalid\|
      - type: contains
        target: status:httproutes/shop/web
        pattern: 'reason: RefNotPermitted'
  templateSnippets:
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
        {% from "_secrets" import join_pem %}
        {% set text = result_of(join_pem, port.client_authorities, "ca.crt") ~ result_of(join_pem, port.client_revocations, "ca.crl") %}
        # clients of {{ name }}: {{ (text | sha256)[:32] }}
        acl gateway_validates so_name -m str {{ name }}
        {% if port.client_validation != "AllowInsecureFallback" %}
        acl gateway_mtls so_name -m str {{ name }}
        {% endif %}
        {% endmacro %}
    _gateway-http-clients:
      template: |
        {# All listeners of a Gateway that validates clients remove the identity headers, because they can share backends. #}
        {% from "_gateway-clients" import mark_socket %}
        {% set port = collected("gateway-ports", item) | first %}
        {% if collected("gateway-ports", item[0]) | selectattr("client_validation") | list %}
        acl gateway_identifies so_name -m str {{ port.socket }}{% if port.http3 %} quic/{{ port.socket }}{% endif +%}
        {% endif %}
        {% if port.client_validation %}
        {{ mark_socket(port, port.socket) }}
        {% endif %}
    _gateway-http-frontend:
      template: |
        {% from "_frontend" import frontend_rules %}
        {% from "_gateway-clients" import verify_clients %}
        {% set before_lookup %}
        {% if http3 is defined and http3.enabled and "https" in modes %}
        {# The QUIC bind of a port is named `quic/` and then like its TCP bind. The map has the public port of each such socket. #}
        {% set public_port = "var(txn.socket),map_str(" ~ map_file("http3-ports.map") ~ ")" %}
        http-request set-var(txn.socket) so_name,field(2,/,0) if { so_name -m beg quic/ }
        http-after-response set-header Alt-Svc 'h3=":%[{{ public_port }}]"; ma=86400' if { {{ public_port }} -m found }
        {% endif %}
        {% if "mtls" in modes %}
        # The client's certificate replaces its own identity headers. CGI-style servers treat _ as -.
        acl gateway_identifies always_false
        http-request del-header ^ssl[-_]client[-_] -m reg if gateway_identifies
        http-request set-header ssl-client-verify %[ssl_c_used,iif(FAILED,NONE)] if gateway_identifies gateway_validates
        http-request set-header ssl-client-verify SUCCESS if { var(sess.gateway_client) -m found }
        http-request set-header ssl-client-subject-dn %[ssl_c_s_dn(,0,rfc2253)] if { var(sess.gateway_client) -m found }
        http-request set-header ssl-client-issuer-dn %[ssl_c_i_dn(,0,rfc2253)] if { var(sess.gateway_client) -m found }
        {% endif %}
        {% endset %}
        frontend gateway from haptic
          {{ render_each("gateway-http-binds", ports) }}
          {% if "mtls" in modes %}
          {# HAProxy warns about a connection rule that follows a session rule. #}
          {% include "frontend/00-accept-proxy" %}
          {{ render_each("_gateway-http-clients", ports) }}
          {{ verify_clients("gateway-clients") }}
          {% endif %}
          {{ frontend_rules(hook("frontend-gateway"), {"_before_lookup": before_lookup, "_lacks_ingresses": true, "_has_proxy_rule": "mtls" in modes}) }}
          default_backend haptic-invalid
        {% if "mtls" in modes %}

        backend gateway-clients from haptic
          stick-table type binary len 32 size 100k expire 1h store gpt0
        {% endif %}
    _gateway-stream-clients:
      template: |
        {% from "_gateway-clients" import mark_socket %}
        {% set port = collected("gateway-ports", item) | first %}
        {% if port.client_validation %}
        {{ mark_socket(port, port.socket ~ "/tls") }}
        {% endif %}
    _gateway-tcp-frontend:
      template: |
        {% from "log-macros" import log_connections %}
        {% from "_routing-rules" import route_connection %}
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
          {{ route_connection("ssl_fc_sni,lower") }}
          {% include "routed/99-nearby" %}
          use_backend %[var(txn.backend)]
    _gateway-tls-frontend:
      template: |
        {# Routes by SNI name without decrypting. Listeners that terminate TLS on the same port take a second hop. #}
        {% from "log-macros" import log_connections %}
        {% from "_routing-rules" import route_connection %}
        frontend gateway-tls from haptic-tcp
          {{ render_each("gateway-tls-binds", ports) }}
          {% include "frontend/00-accept-proxy" %}
          {{ log_connections([["host", "var(txn.host),bytes(0,256)", "text"], ["route", "var(txn.route)", "text"], ["backend", "%b", "word"]]) }}
          tcp-request inspect-delay {{ request_timeout }}
          tcp-request content reject unless { req.ssl_hello_type 1 }
          tcp-request content reject if { req.ssl_sni -m sub / }
          {{ route_connection("req.ssl_sni,lower") }}
          tcp-request content set-log-level silent if { var(txn.backend) -m beg gateway-hop: }
          {% include "routed/99-nearby" %}
          use_backend %[var(txn.backend)]

        {{ render_each("gateway-hops", gateways) }}
    _gateway:
      template: |
        {# Runs a stage of the plugin `gateway-api` for `item`, and returns its value. #}
        {% macro run_stage(name, kind=none, object=item) %}
          {{ returns(translate("haptic_gateway_" ~ name, {"item": object, "kind": kind, "settings": {"namespace": installation.namespace,
              "controller": gateway_controller, "bind_address": bind_address, "untrusted_tenants": untrusted_tenants,
              "unenforced_access_control": unenforced_access_control,
              "has_defaults": annotation_vocabularies is defined and default_annotations | bool,
              "http3": http3 is defined and http3.enabled is true,
              "sharing": {"gateways": shared_gateways, "http_port": http_port, "https_port": https_port | default(none),
                  "public_https_port": public_https_port, "tls_passthrough": tls_passthrough is true,
                  "ingress_status": installation | dig("ingress_status")} if shared_gateways else {} }})) }}
        {% endmacro %}

        {# Names the second hop of a port. Abstract sockets belong to the network namespace, so the name includes the address. #}
        {% macro hop_name(gateway, port, mode) %}
          {{- ([bind_address or "", http_port, gateway, port, mode] | join(" ") | sha256)[:32] }}
        {%- endmacro %}
    backends/60-gateway:
      template: |
        {# Loaded from the start, so that a new backend needs no reload on HAProxy 3.4. With policies, `backends/52-annotated` has the others. #}
        {% call profile(from="haptic", balance="roundrobin", purpose="an HTTPRoute or GRPCRoute") %}
          {% include "ingress-retries" +%}
          {% include "routing-backend" %}
          {% include "_last-rules" %}
        {% endcall %}
        {% call profile(from="haptic-tcp", mode="tcp", balance="leastconn", purpose="a TCPRoute or TLSRoute") %}{% endcall %}
    frontend/49-shared-gateways:
      template: |
        {# On the ports of the Ingresses, a host that a shared Gateway holds is looked up in that Gateway's tables. The most specific
           name decides, and its value is the Gateway, or `-` for the Ingresses. The names of the maps sort after those of the routes, so
           that a host is added after its routes and deleted before them. #}
        {% if shared_gateways %}
        {% set hosts, parents, domains = map_file("shared-hosts.map"), map_file("shared-parents.map"), map_file("shared-domains.map") %}
        {% set host = "var(req.shared_host)" %}
        # Shared Gateways: the first entry for the host, its parent or a wider domain names the holder. The engine tries longer names.
        http-request set-var(req.shared_host) req.hdr(host,1),field(1,:),rtrim(.),lower unless { so_name -m sub routes: }
        http-request set-var(req.challenge) path if { path -m beg /.well-known/acme-challenge/ }
        http-request set-var-fmt(req.holders) '%[{{ host }},concat(,req.challenge),map_str({{ hosts }})]^%[{{ host }},map_str({{ hosts }})]^
          {#- #}%[{{ host }},field(2,.,0),map_str({{ parents }})]{% for label in range(2, 10) %}^%[{{ host }},field({{ label }},.,0),map_str({{ domains }})]{% endfor %}'
        http-request set-var(req.holder,ifnotempty) var(req.holders),word(1,^)
        http-request set-var(req.holder,ifnotempty) {{ host }},lua.find_holder if !{ var(req.holder) -m found } { {{ host }},field(10,.,0),length gt 0 }
        http-request set-var-fmt(txn.socket) routes:%[var(req.holder)]:%[ssl_fc,iif(https,http)] if { var(req.holder) -m sub / }
        {# No listener on these ports validates clients, but its backends may also be behind one that does. #}
        http-request del-header ^ssl[-_]client[-_] -m reg if { var(req.holder) -m sub / }
        {% include "_listener-lookup" %}
        {% endif %}
    frontends/79-gateway-services:
      template: |
        {% if gateway_services.enabled and resources.gateways is defined %}
          {{ render_each("_gateway-existing-service", resources.services.select("metadata.namespace", [installation.namespace])) }}
        {% endif %}
    frontends/80-gateway-classes:
      template: |
        {# The annotation divides the classes among installations that have the same controller name. #}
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
        {% include "_gateway-http-frontend" %}
        {% endif %}
        {% if "passthrough" in modes or "terminate" in modes %}
        {% include "_gateway-tls-frontend" %}
        {% endif %}
        {% if "tcp" in modes or "terminate" in modes %}
        {% include "_gateway-tcp-frontend" %}
        {% endif %}
        {% endif %}
    gateway-class:
      template: |
        {% from "_gateway" import run_stage %}
        {% do result_of(run_stage, "class") %}
    routed/01-moved-paths:
      template: |
        {% if shared_gateways and not _lacks_ingresses %}
        {% from "_engine-facts" import route_facts %}
        {% set is_moved %}if { var(req.moved) -m found }{% endset %}
        # Half-moved hosts: a path that only a route has continues in the tables of the Gateway that its entry names.
        http-request set-var(req.moved) var(txn.route),field(2,/) if { var(txn.backend) -m str haptic-moved }
        http-request set-var-fmt(req.holder) %[var(req.moved),field(1,_)]/%[var(req.moved),field(2,_)] {{ is_moved }}
        http-request set-var-fmt(txn.socket) routes:%[var(req.holder)]:%[ssl_fc,iif(https,http)] {{ is_moved }}
        http-request del-header ^ssl[-_]client[-_] -m reg {{ is_moved }}
        http-request unset-var(txn.backend) {{ is_moved }}
        http-request set-var-fmt(req.lookup) {{ route_facts(false) }} {{ is_moved }}
        http-request set-var(txn.backend) str(haptic-invalid) {{ is_moved }}
        http-request unset-var(txn.route) {{ is_moved }}
        http-request unset-var(txn.filters) {{ is_moved }}
        http-request lua.find_route {{ is_moved }}
        http-request set-var(txn.route,ifnotempty) var(txn.backend),field(2,|) {{ is_moved }}
        http-request set-var(txn.filters,ifnotempty) var(txn.backend),field(3,|) {{ is_moved }}
        http-request set-var(txn.backend) var(txn.backend),word(1,|) {{ is_moved }}
        {% endif %}
    units/45-gateway-shared-tenants:
      template: |
        {% for name in ["httproutes", "grpcroutes"] if shared_gateways and untrusted_tenants and resources[name] is defined %}
          {{ render_each("_gateway-shared-tenant", resources[name].list()) }}
        {% endfor %}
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
          {{ emit("_gateway-tracks-binds") }}
          {{ render_each("gateway-status", gateways) }}
          {{ render_each("gateway-set-status", resources.listenersets.list() if resources.listenersets is defined else []) }}
          {{ render_each("gateway-policy-status", resources.backendtlspolicies.list() if resources.backendtlspolicies is defined else []) }}
        {% endif %}
    units/67-gateway-kept-services:
      template: |
        {% if gateway_services.enabled and resources.gateways is defined %}
          {{ render_each("_gateway-keep-service", resources.gateways.list()) }}
        {% endif %}
    units/68-gateway-shared-hosts:
      template: |
        {% if shared_gateways %}
          {% from "ingress-classes" import each_ingress %}
          {% set kinds = ["httproutes", "grpcroutes"] %}
          {{ each_ingress("_gateway-shared-ingress") }}
          {% for name in kinds if resources[name] is defined %}{{ render_each("_gateway-shared-route", resources[name].list()) }}{% endfor %}
          {{ render_each("_gateway-holder", collected_keys("_gateway-route-claims")) }}
          {{ each_ingress("_gateway-ingress-hosts") }}
          {% for name in kinds if resources[name] is defined %}{{ render_each("_gateway-route-hosts", resources[name].list()) }}{% endfor %}
          {% macro route_of(key) %}{{ returns(resources[key[0] | lower ~ "s"].get_single(key[1], key[2])) }}{% endmacro %}
          {{ render_each("_gateway-moved-paths", results_of(route_of, collected_keys("_gateway-moving-routes"))) }}
          {% for id in shared_gateways if not collected_keys("gateways", id) %}
            {{ warn("shared_gateways lists " ~ id ~ ", which is not a Gateway of haptic's classes", reason="UnresolvedReference",
                hint="create the Gateway, or fix the name") }}
          {% endfor %}
          {% if hook("frontend-gateway") | trim %}
            {{ warn("the hook frontend-gateway does not apply to the listeners on the ports of the Ingresses",
                hint="move its rules to the hook routed, with the condition `{ var(txn.listener) -m found }`") }}
          {% endif %}
        {% endif %}
