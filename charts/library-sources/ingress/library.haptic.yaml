apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: ingress
spec:
  revision: "1"
  requires: {libraries: [base]}
  recommends: {libraries: [ssl]}
  watchedResources:
    ingresses:
      apiVersion: networking.k8s.io/v1
      resources: ingresses
      indexBy: ["metadata.namespace", "metadata.name"]
      enableValidationWebhook: true
      addressList: loadBalancer.ingress
    ingressclasses:
      apiVersion: networking.k8s.io/v1
      resources: ingressclasses
      indexBy: ["metadata.name"]
    namespaces:
      apiVersion: v1
      resources: namespaces
      indexBy: [metadata.name]
    services:
      apiVersion: v1
      resources: services
      indexBy: ["metadata.namespace", "metadata.name"]
    endpointslices:
      apiVersion: discovery.k8s.io/v1
      resources: endpointslices
      indexBy: ["metadata.namespace", "metadata.labels['kubernetes.io/service-name']"]
      debounceInterval: "0"
    haptic_routepolicies:
      apiVersion: haptic.rs/v1alpha1
      resources: routepolicies
      kind: RoutePolicy
      optional: true
      retainOnCrdDeletion: true
      enableValidationWebhook: true
      lenientAdmission: {warnReasons: [Conflicted, TargetNotFound, UnresolvedReference, ReferenceNotPermitted, RefNotPermitted]}
      ignoreFields: [status]
      status:
        ownEntries: [{list: ancestors, field: controllerName, setting: ingress_controller}]
        ownConditions: [Accepted, ResolvedRefs]
  extraContext:
    ingress_controller: haptic.rs/ingress
    server_weight: 100
    unenforced_access_control: close
    untrusted_tenants: null
    host_owners: {}
    shared_hosts: {}
    retry_safe_requests: true
    use_app_protocol: true
    external_names:
      prefer: null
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
      description: >-
        Unless it is `false`, each host of an Ingress belongs to one namespace, and tenants' URLs stay out of private networks. `true` also
        gives each host of a Gateway to one namespace, and rejects tenants' raw HAProxy text.
      type: boolean
      nullable: true
    host_owners:
      description: The owner and the guests of hosts, by host or by a pattern with one `*` in its first label. A namespace may end with `*`.
      type: object
      additionalProperties:
        type: object
        properties:
          owner: {description: The namespace that owns the host. The most specific key counts., type: string, pattern: "^([a-z0-9-]*[*]|[a-z0-9-]+)$"}
          guests:
            description: The namespaces that may use the whole host too.
            type: array
            items: {type: string, pattern: "^([a-z0-9-]*[*]|[a-z0-9-]+)$"}
          paths:
            description: The namespace that may have a path on the host, by that path.
            type: object
            additionalProperties: {type: string, pattern: "^([a-z0-9-]*[*]|[a-z0-9-]+)$"}
    shared_hosts:
      description: The namespaces that may use a host besides its owner, by host or wildcard. The key `*` is for rules without a host. A namespace may end with `*`.
      type: object
      additionalProperties: {type: array, items: {type: string, pattern: "^([a-z0-9-]*[*]|[a-z0-9-]+)$"}}
    retry_safe_requests:
      description: Repeats a GET, HEAD or OPTIONS request if the backend closes the connection without a response.
      type: boolean
    use_app_protocol: {description: Selects a backend's protocol by the `appProtocol` of its Service port., type: boolean}
    external_names:
      description: ExternalName Services, and the URLs in options.
      type: object
      properties:
        prefer:
          description: The IP family to use for a name that has both. Without it, a pod uses IPv4 unless only IPv6 has a default route.
          type: string
          enum: [ipv4, ipv6]
          nullable: true
        cross_namespace:
          description: Allows the names of Services and pods in other namespaces. Setting `dns_servers` also allows them.
          type: boolean
        cluster_domain: {description: The cluster's DNS domain., type: string, pattern: "^[a-z0-9.-]+$"}
        allowed_networks:
          description: The private networks that tenants' URLs and ExternalNames may reach.
          type: array
          items: {type: string, format: network}
        allowed_names:
          description: The DNS names in tenants' URLs and ExternalNames that may resolve to private addresses.
          type: array
          items: {type: string, pattern: "^[a-z0-9._-]+$"}
        denied_networks:
          description: The networks that an ExternalName may not resolve to.
          type: array
          items: {type: string, format: network}
  validationTests:
    ingress-prefix-matches-by-element:
      description: The prefix /foo matches /foo and /foo/x.
      # Pinned, so that the operator's settings cannot fail the library's own tests.
      extraContext: {ingress_controller: haptic.rs/ingress, default_annotations: false, platform_policies: []}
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
                      - {path: /foo, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
                      - {path: /bar, pathType: Exact, backend: {service: {name: web, port: {number: 80}}}}
      assertions:
        # The defaults of an annotation library follow the backend as filters, and the operator's templates may add other hosts.
        - {type: contains, target: "map:path-prefix-exact.map", pattern: "(?m)^test\\.example/foo shop_web_web_http(?:\\|.*)?$"}
        - {type: match_count, target: "map:path-prefix-exact.map", pattern: "(?m)^test\\.example", expected: "1"}
        - {type: contains, target: "map:path-prefix.map", pattern: "(?m)^test\\.example/foo/ shop_web_web_http(?:\\|.*)?$"}
        - {type: match_count, target: "map:path-prefix.map", pattern: "(?m)^test\\.example", expected: "1"}
        - {type: contains, target: "map:path-exact.map", pattern: "(?m)^test\\.example/bar shop_web_web_80(?:\\|.*)?$"}
        - {type: match_count, target: "map:path-exact.map", pattern: "(?m)^test\\.example", expected: "1"}
        - {type: match_count, pattern: "backend shop_web_web_.*\\n(?:  .*\\n)*?  server web-a 192\\.0\\.2\\.1:8080 weight", expected: "2"}
    ingress-renders-the-same-twice:
      extraContext: {ingress_controller: haptic.rs/ingress}
      fixtures: *shop
      assertions:
        - {type: deterministic}
  # Generated by `make generate` from host/controller/translator/src/stages.rs. Do not edit the rest.
  templateSnippets:
    units/37-haptic-backend-lines: {template: '{{ translate("haptic:units/37-haptic-backend-lines", none) }}'}
    units/38-haptic-access-keys: {template: '{{ translate("haptic:units/38-haptic-access-keys", none) }}'}
    _namespace-keys: {template: '{{ translate("haptic:_namespace-keys", item) }}'}
    _class-keys: {template: '{{ translate("haptic:_class-keys", item) }}'}
    units/39-route-policies: {template: '{{ translate("haptic:units/39-route-policies", none) }}'}
    _route-policy-targets: {template: '{{ translate("haptic:_route-policy-targets", none) }}'}
    _route-policy: {template: '{{ on_failure(render="_route-policy-targets") }}{{ translate("haptic:_route-policy", item) }}'}
    units/43-haptic-ingress-neighbours: {template: '{{ translate("haptic:units/43-haptic-ingress-neighbours", none) }}'}
    _ingress-canary-host: {template: '{{ translate("haptic:_ingress-canary-host", item) }}'}
    _ingress-neighbour: {template: '{{ translate("haptic:_ingress-neighbour", item) }}'}
    units/44-haptic-host-declarations: {template: '{{ translate("haptic:units/44-haptic-host-declarations", none) }}'}
    _ingress-host-declarations: {template: '{{ translate("haptic:_ingress-host-declarations", item) }}'}
    units/46-ingress-host-owners: {template: '{{ translate("haptic:units/46-ingress-host-owners", none) }}'}
    _ingress-host-claims: {template: '{{ translate("haptic:_ingress-host-claims", item) }}'}
    _ingress-wide-use: {template: '{{ translate("haptic:_ingress-wide-use", item) }}'}
    _ingress-host-owner: {template: '{{ translate("haptic:_ingress-host-owner", item) }}'}
    units/50-ingress: {template: '{{ translate("haptic:units/50-ingress", none) }}'}
    _ingress-closed: {template: '{{ translate("haptic:_ingress-closed", none) }}'}
    ingress: {template: '{{ on_failure(render="_ingress-closed") }}{{ translate("haptic:ingress", item) }}'}
    units/69-haptic-dependencies: {template: '{{ translate("haptic:units/69-haptic-dependencies", none) }}'}
    _dependency-service: {template: '{{ translate("haptic:_dependency-service", item) }}'}
    _dependency-outage: {template: '{{ translate("haptic:_dependency-outage", item) }}'}
    _dependency-findings: {template: '{{ translate("haptic:_dependency-findings", item) }}'}
    units/69-haptic-isolation: {template: '{{ translate("haptic:units/69-haptic-isolation", none) }}'}
    _isolation-mode: {template: '{{ translate("haptic:_isolation-mode", item) }}'}
    units/69-route-policy-statuses: {template: '{{ translate("haptic:units/69-route-policy-statuses", none) }}'}
    _route-policy-status: {template: '{{ translate("haptic:_route-policy-status", item) }}'}
