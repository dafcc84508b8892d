# These objects need the chart values that `haptic migrate` prints for the same input.
# First set the chart value gateway.enabled, and add haptic/haptic to gateway.shared.
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: haptic
  namespace: haptic
spec:
  gatewayClassName: haptic
  allowedListeners:
    namespaces:
      from: All
  listeners:
  - name: http
    protocol: HTTP
    port: 80
    allowedRoutes:
      namespaces:
        from: All
  - name: https
    protocol: HTTPS
    port: 443
    allowedRoutes:
      namespaces:
        from: All
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: haptic-shop-clients
  namespace: haptic
spec:
  gatewayClassName: haptic
  allowedListeners:
    namespaces:
      from: All
  listeners:
  - name: http
    protocol: HTTP
    port: 80
    allowedRoutes:
      namespaces:
        from: All
  tls:
    frontend:
      default:
        validation:
          caCertificateRefs:
          - group: ''
            kind: Secret
            name: clients
            namespace: shop
          mode: AllowInsecureFallback
---
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata:
  name: clients-for-gateways-of-haptic
  namespace: shop
spec:
  from:
  - group: gateway.networking.k8s.io
    kind: Gateway
    namespace: haptic
  to:
  - group: ''
    kind: Secret
    name: clients
---
# From Ingress blog/blog
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: blog
  namespace: blog
spec:
  basicAuthFormat: map
  basicAuthForward: true
  basicAuthRealm: Protected Content
  basicAuthSecret: editors
  loadBalance: leastconn
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: blog
  namespace: blog
spec:
  parentRefs:
  - name: haptic
    namespace: haptic
  hostnames:
  - blog.example
  rules:
  - filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: blog
    - type: RequestHeaderModifier
      requestHeaderModifier:
        set:
        - name: X-Team
          value: blog
        remove:
        - x_team
    backendRefs:
    - name: web
      port: 80
---
# From Ingress office/reports
# Note: a path that matches a pattern in only one of its readings, such as one with %0A or %2F.., can get 400 or 403
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: reports
  namespace: office
spec:
  allowList:
  - 10.0.0.0/8
  authResponseHeaders:
  - X-User
  authUrl: https://login.example/check
  hsts: max-age=31536000; includeSubDomains
  limitStatus: 503
  maxBodySize: 1Mi
  nginxCompatible: true
  rateLimit:
  - 10/1s burst 51
  rewriteTarget: /$2
---
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: reports-not-found
  namespace: office
spec:
  fixedResponseStatus: 404
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: reports
  namespace: office
spec:
  parentRefs:
  - name: haptic
    namespace: haptic
  hostnames:
  - office.example
  rules:
  - matches:
    - path:
        type: RegularExpression
        value: (?i)/reports(/|$)(.*)
    filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: reports
    backendRefs:
    - name: web
      port: 80
  - filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: reports
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: reports-not-found
# From Ingress shop/next
# Note: the route of its main Ingress has this canary
---
# From Ingress shop/orders
# Note: a stream of a GRPCRoute may be idle for as long as the setting tunnel_timeout
# Note: rpc.example moves to the address of Gateway haptic/haptic-shop-clients, which validates its clients; change its DNS record
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: orders
  namespace: shop
spec:
  backendProtocol: grpc
  clientCertificate: required
  hsts: max-age=31536000; includeSubDomains
  httpsRedirect: true
  maxBodySize: 1Mi
  nginxCompatible: true
---
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: orders-not-found
  namespace: shop
spec:
  fixedResponseStatus: 404
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata:
  name: orders
  namespace: shop
spec:
  parentRef:
    name: haptic-shop-clients
    namespace: haptic
  listeners:
  - name: rpc.example
    hostname: rpc.example
    protocol: HTTPS
    port: 443
    tls:
      certificateRefs:
      - name: rpc-tls
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata:
  name: orders
  namespace: shop
spec:
  parentRefs:
  - name: haptic-shop-clients
    namespace: haptic
    port: 80
  - kind: ListenerSet
    name: orders
  hostnames:
  - rpc.example
  rules:
  - matches:
    - method:
        service: shop.Orders
    filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: orders
    backendRefs:
    - name: orders
      port: 9000
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: orders
  namespace: shop
spec:
  parentRefs:
  - name: haptic-shop-clients
    namespace: haptic
    port: 80
  - kind: ListenerSet
    name: orders
  hostnames:
  - rpc.example
  rules:
  - filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: orders
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: orders-not-found
---
# From Ingress shop/shop
# Note: the canary gets its requests even while it has no ready endpoint
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: shop
  namespace: shop
spec:
  hsts: max-age=31536000; includeSubDomains
  httpsRedirect: true
  maxBodySize: 1Mi
  nginxCompatible: true
  responseTimeout: 2m
  tunnelTimeout: 2m
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata:
  name: shop
  namespace: shop
  annotations:
    cert-manager.io/cluster-issuer: public
spec:
  parentRef:
    name: haptic
    namespace: haptic
  listeners:
  - name: shop.example
    hostname: shop.example
    protocol: HTTPS
    port: 443
    tls:
      certificateRefs:
      - name: shop-tls
  - name: www.shop.example
    hostname: www.shop.example
    protocol: HTTPS
    port: 443
    tls:
      certificateRefs:
      - name: shop-tls
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop
  namespace: shop
  annotations:
    external-dns.alpha.kubernetes.io/ttl: '60'
spec:
  parentRefs:
  - name: haptic
    namespace: haptic
    port: 80
  - kind: ListenerSet
    name: shop
  hostnames:
  - shop.example
  rules:
  - matches:
    - path:
        type: PathPrefix
        value: /api
    - path:
        type: RegularExpression
        value: /api[^/].*
    filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: shop
    backendRefs:
    - name: api
      port: 80
  - matches:
    - path:
        type: PathPrefix
        value: /
      headers:
      - name: X-Next
        value: always
    filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: shop
    backendRefs:
    - name: next
      port: 80
  - matches:
    - path:
        type: PathPrefix
        value: /
      headers:
      - name: X-Next
        value: never
    filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: shop
    backendRefs:
    - name: web
      port: 80
  - filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: shop
    backendRefs:
    - name: web
      port: 80
      weight: 90
    - name: next
      port: 80
      weight: 10
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop-2
  namespace: shop
  annotations:
    external-dns.alpha.kubernetes.io/ttl: '60'
spec:
  parentRefs:
  - name: haptic
    namespace: haptic
    port: 80
  - kind: ListenerSet
    name: shop
  hostnames:
  - www.shop.example
  rules:
  - filters:
    - type: RequestRedirect
      requestRedirect:
        hostname: shop.example
        statusCode: 308
