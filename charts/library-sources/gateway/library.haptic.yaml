# Gateway API. The units are in the libraries gateway-listeners and gateway-routes. Each stage emits values for later ones, so a
# change renders only the units that read it. docs/development/frontend.md#route-tables lists the stages.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: gateway
spec:
  revision: "1"
  requires: {libraries: [base, ingress, routing, gateway-listeners, gateway-routes]}
  watchedResources:
    gatewayclasses:
      apiVersions: [gateway.networking.k8s.io/v1, gateway.networking.k8s.io/v1beta1]
      resources: gatewayclasses
      kind: GatewayClass
      optional: true
      indexBy: [metadata.name]
      ignoreFields: [status]
      status: {ownConditions: [Accepted, SupportedVersion]}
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
      enableValidationWebhook: true
      # Gateway API allows any order of applying objects, so the errors that depend on other objects must not deny a write.
      lenientAdmission: &lenient
        warnReasons: [NoMatchingParent, NotAllowedByListeners, NoMatchingListenerHostname, ListenerNotUsable, HostnameConflict,
          RouteConflict, UnresolvedReference, ReferenceNotPermitted, RefNotPermitted, BackendNotFound]
      ignoreFields: [status]
      status:
        ownEntries: [{list: parents, field: controllerName, setting: gateway_controller}]
        ownConditions: [Accepted, ResolvedRefs, PartiallyInvalid, Programmed, BackendsAvailable]
    grpcroutes:
      apiVersion: gateway.networking.k8s.io/v1
      resources: grpcroutes
      kind: GRPCRoute
      optional: true
      enableValidationWebhook: true
      lenientAdmission: *lenient
      ignoreFields: [status]
      status:
        ownEntries: [{list: parents, field: controllerName, setting: gateway_controller}]
        ownConditions: [Accepted, ResolvedRefs, PartiallyInvalid, Programmed, BackendsAvailable]
    tlsroutes:
      apiVersions: [gateway.networking.k8s.io/v1, gateway.networking.k8s.io/v1alpha3, gateway.networking.k8s.io/v1alpha2]
      resources: tlsroutes
      kind: TLSRoute
      optional: true
      enableValidationWebhook: true
      lenientAdmission: *lenient
      ignoreFields: [status]
      status:
        ownEntries: [{list: parents, field: controllerName, setting: gateway_controller}]
        ownConditions: [Accepted, ResolvedRefs, PartiallyInvalid, Programmed, BackendsAvailable]
    tcproutes:
      apiVersions: [gateway.networking.k8s.io/v1, gateway.networking.k8s.io/v1alpha2]
      resources: tcproutes
      kind: TCPRoute
      optional: true
      enableValidationWebhook: true
      lenientAdmission: *lenient
      ignoreFields: [status]
      status:
        ownEntries: [{list: parents, field: controllerName, setting: gateway_controller}]
        ownConditions: [Accepted, ResolvedRefs, PartiallyInvalid, Programmed, BackendsAvailable]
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
      retainOnCrdDeletion: true
      enableValidationWebhook: true
      lenientAdmission: {warnReasons: [Conflicted, TargetNotFound, NoValidCACertificate, UnresolvedReference]}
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
      ip_family_policy: ""
      ip_families: []
      load_balancer_class: ""
      source_ranges: []
      inherited: {type: "", load_balancer_class: "", source_ranges: [], annotations: {}}
      aliases: false
    gateway_ports: {first: 20000, count: 1000}
    gateway_addresses: []
    shared_gateways: []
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
        external_traffic_policy:
          description: The `externalTrafficPolicy` of the Services. If empty, a new load balancer gets `Local`, and an existing one keeps its policy.
          type: string
          enum: ["", Cluster, Local]
        ip_family_policy:
          description: The `ipFamilyPolicy` of the Services.
          type: string
          enum: ["", SingleStack, PreferDualStack, RequireDualStack]
        ip_families: {description: The `ipFamilies` of the Services., type: array, maxItems: 2, items: {type: string, enum: [IPv4, IPv6]}}
        load_balancer_class: {description: The `loadBalancerClass` of new Services of the type LoadBalancer., type: string}
        source_ranges:
          description: The `loadBalancerSourceRanges` of Services of the type LoadBalancer.
          type: array
          items: {type: string, minLength: 1}
        inherited:
          description: >-
            Settings for Services that have no load balancer yet. A load balancer keeps those that it was created with. The chart
            derives them from the Service of the Ingresses.
          type: object
          properties:
            type: {description: Replaces `type`., type: string, enum: ["", NodePort, ClusterIP]}
            load_balancer_class: {description: The default of `load_balancer_class`., type: string}
            source_ranges: {description: The default of `source_ranges`., type: array, items: {type: string, minLength: 1}}
            annotations: {description: Defaults for `annotations`., type: object, additionalProperties: {type: string}}
        aliases:
          description: Also creates an ExternalName Service in the Gateway's namespace. Needs `ownedResources.services` with the scope `Cluster`.
          type: boolean
    gateway_ports:
      description: The pod ports behind the Services. Each port of each Gateway takes one.
      type: object
      properties:
        first: {description: The first pod port for Gateways., type: integer, minimum: 1024, maximum: 65535}
        count: {description: The number of pod ports for Gateways., type: integer, minimum: 1, maximum: 10000}
        udp_in_use:
          description: The ports of the range that something else uses for UDP. A listener on one of them gets no HTTP/3.
          type: array
          items: {type: integer, minimum: 1, maximum: 65535}
    gateway_addresses:
      description: The IP addresses or host names that Gateways without a Service report in their status.
      type: array
      maxItems: 16
      items: {type: string, minLength: 1}
    shared_gateways:
      description: >-
        Gateways, as `NAMESPACE/NAME`, that get no Service. Their HTTP and HTTPS listeners share the addresses and ports of the Ingresses.
      type: array
      items: {type: string, pattern: "^[a-z0-9-]+/[a-z0-9.-]+$"}
  validationTests:
    gateway-routes-need-a-grant-for-other-namespaces:
      # Pinned, so that the operator's settings cannot fail the library's own tests.
      extraContext: {gateway_controller: haptic.rs/gateway, gateway_services: {enabled: false}, default_annotations: false, platform_policies: []}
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
  # Generated by `make generate` from host/controller/translator/src/stages.rs. Do not edit the rest.
  templateSnippets:
    frontends/79-gateway-services: {template: '{{ translate("haptic:frontends/79-gateway-services", none) }}'}
    _gateway-existing-service: {template: '{{ translate("haptic:_gateway-existing-service", item) }}'}
    frontends/80-gateway-classes: {template: '{{ translate("haptic:frontends/80-gateway-classes", none) }}'}
    gateway-class: {template: '{{ translate("haptic:gateway-class", item) }}'}
    frontends/80-gateway-haptic-grants: {template: '{{ translate("haptic:frontends/80-gateway-haptic-grants", none) }}'}
    _gateway-grant: {template: '{{ translate("haptic:_gateway-grant", item) }}'}
    frontends/80-gateway-tenants: {template: '{{ translate("haptic:frontends/80-gateway-tenants", none) }}'}
    _gateway-early-offer: {template: '{{ translate("haptic:_gateway-early-offer", item) }}'}
    _gateway-early-set: {template: '{{ translate("haptic:_gateway-early-set", item) }}'}
    _gateway-early-claims: {template: '{{ translate("haptic:_gateway-early-claims", item) }}'}
    _gateway-early-name: {template: '{{ translate("haptic:_gateway-early-name", item) }}'}
    frontends/81-gateway-claims: {template: '{{ translate("haptic:frontends/81-gateway-claims", none) }}'}
    gateway-claims: {template: '{{ translate("haptic:gateway-claims", item) }}'}
    gateway-set-claims: {template: '{{ translate("haptic:gateway-set-claims", item) }}'}
    frontends/82-gateway-ports: {template: '{{ translate("haptic:frontends/82-gateway-ports", none) }}'}
    gateway-pod-ports: {template: '{{ translate("haptic:gateway-pod-ports", item) }}'}
    gateway-own-ports: {template: '{{ translate("haptic:gateway-own-ports", item) }}'}
    gateway-port: {template: '{{ translate("haptic:gateway-port", item) }}'}
    frontends/83-gateway-listeners: {template: '{{ translate("haptic:frontends/83-gateway-listeners", none) }}'}
    gateway-listeners: {template: '{{ translate("haptic:gateway-listeners", item) }}'}
    gateway-set-listeners: {template: '{{ translate("haptic:gateway-set-listeners", item) }}'}
    units/45-gateway-shared-tenants: {template: '{{ translate("haptic:units/45-gateway-shared-tenants", none) }}'}
    _gateway-shared-tenant: {template: '{{ translate("haptic:_gateway-shared-tenant", item) }}'}
    units/59-gateway-host-owners: {template: '{{ translate("haptic:units/59-gateway-host-owners", none) }}'}
    _gateway-host-claims: {template: '{{ translate("haptic:_gateway-host-claims", item) }}'}
    units/59-gateway-host-wildcards: {template: '{{ translate("haptic:units/59-gateway-host-wildcards", none) }}'}
    _gateway-host-guard: {template: '{{ translate("haptic:_gateway-host-guard", item) }}'}
    units/60-gateway-policies: {template: '{{ translate("haptic:units/60-gateway-policies", none) }}'}
    gateway-policy: {template: '{{ translate("haptic:gateway-policy", item) }}'}
    units/61-gateway-httproutes: {template: '{{ translate("haptic:units/61-gateway-httproutes", none) }}'}
    _gateway-closed-route: {template: '{{ translate("haptic:_gateway-closed-route", none) }}'}
    gateway-httproute: {template: '{{ on_failure(render="_gateway-closed-route") }}{{ translate("haptic:gateway-httproute", item) }}'}
    units/62-gateway-grpcroutes: {template: '{{ translate("haptic:units/62-gateway-grpcroutes", none) }}'}
    gateway-grpcroute: {template: '{{ on_failure(render="_gateway-closed-route") }}{{ translate("haptic:gateway-grpcroute", item) }}'}
    units/63-gateway-tlsroutes: {template: '{{ translate("haptic:units/63-gateway-tlsroutes", none) }}'}
    gateway-tlsroute: {template: '{{ translate("haptic:gateway-tlsroute", item) }}'}
    units/64-gateway-tcproutes: {template: '{{ translate("haptic:units/64-gateway-tcproutes", none) }}'}
    gateway-tcproute: {template: '{{ translate("haptic:gateway-tcproute", item) }}'}
    units/65-gateway-backends: {template: '{{ translate("haptic:units/65-gateway-backends", none) }}'}
    gateway-backend: {template: '{{ translate("haptic:gateway-backend", item) }}'}
    units/66-gateway-statuses: {template: '{{ translate("haptic:units/66-gateway-statuses", none) }}'}
    gateway-service: {template: '{{ translate("haptic:gateway-service", item) }}'}
    gateway-status: {template: '{{ translate("haptic:gateway-status", item) }}'}
    gateway-set-status: {template: '{{ translate("haptic:gateway-set-status", item) }}'}
    gateway-policy-status: {template: '{{ translate("haptic:gateway-policy-status", item) }}'}
    units/67-gateway-kept-services: {template: '{{ translate("haptic:units/67-gateway-kept-services", none) }}'}
    _gateway-keep-service: {template: '{{ translate("haptic:_gateway-keep-service", item) }}'}
    units/68-gateway-backend-problems: {template: '{{ translate("haptic:units/68-gateway-backend-problems", none) }}'}
    units/68-gateway-patterns: {template: '{{ translate("haptic:units/68-gateway-patterns", none) }}'}
    _gateway-neighbours: {template: '{{ translate("haptic:_gateway-neighbours", item) }}'}
    _gateway-patterns: {template: '{{ translate("haptic:_gateway-patterns", item) }}'}
    units/68-gateway-shared-hosts: {template: '{{ translate("haptic:units/68-gateway-shared-hosts", none) }}'}
    _gateway-shared-ingress: {template: '{{ translate("haptic:_gateway-shared-ingress", item) }}'}
    _gateway-shared-route: {template: '{{ translate("haptic:_gateway-shared-route", item) }}'}
    _gateway-holder: {template: '{{ translate("haptic:_gateway-holder", item) }}'}
    _gateway-ingress-hosts: {template: '{{ translate("haptic:_gateway-ingress-hosts", item) }}'}
    _gateway-route-hosts: {template: '{{ translate("haptic:_gateway-route-hosts", item) }}'}
    _gateway-moved-paths: {template: '{{ translate("haptic:_gateway-moved-paths", item) }}'}
