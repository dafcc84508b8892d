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
# From Ingress shop/status
# NOT CONVERTED: the nginx snippet for the location, which may restrict access; the rules are closed
# DIFFERS: GET http://status.example/?a=1
#   decision: /?a=1 at shop/web:80 -> 403
# DIFFERS: GET https://status.example/?a=1
#   decision: /?a=1 at shop/web:80 -> 403
# DIFFERS: GET http://status.example/haptic-compare?a=1
#   decision: /haptic-compare?a=1 at shop/web:80 -> 403
# DIFFERS: GET https://status.example/haptic-compare?a=1
#   decision: /haptic-compare?a=1 at shop/web:80 -> 403
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: status
  namespace: shop
spec:
  hsts: max-age=31536000; includeSubDomains
  maxBodySize: 1Mi
  nginxCompatible: true
---
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: status-closed
  namespace: shop
spec:
  denyList:
  - 0.0.0.0/0
  - ::/0
  fixedResponseStatus: 403
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: status
  namespace: shop
spec:
  parentRefs:
  - name: haptic
    namespace: haptic
  hostnames:
  - status.example
  rules:
  - filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: status
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: status-closed
    backendRefs:
    - name: web
      port: 80
---
# From Ingress shop/tenants
# DIFFERS: GET http://a.haptic-convert.shop.example/?a=1
#   decision: 404 -> /?a=1 at shop/web:80
# DIFFERS: GET https://a.haptic-convert.shop.example/?a=1
#   decision: 404 -> /?a=1 at shop/web:80
# DIFFERS: POST https://a.haptic-convert.shop.example/?a=1 (content-length: 4294967295)
#   decision: 404 -> 413
# DIFFERS: GET https://a.haptic-convert.shop.example/haptic-compare?a=1
#   HSTS: none -> max-age=31536000; includeSubDomains
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: tenants
  namespace: shop
spec:
  hsts: max-age=31536000; includeSubDomains
  maxBodySize: 1Mi
  nginxCompatible: true
---
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: tenants-not-found
  namespace: shop
spec:
  fixedResponseStatus: 404
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: tenants
  namespace: shop
spec:
  parentRefs:
  - name: haptic
    namespace: haptic
  hostnames:
  - '*.shop.example'
  rules:
  - matches:
    - path:
        type: Exact
        value: /
    filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: tenants
    backendRefs:
    - name: web
      port: 80
  - filters:
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: tenants
    - type: ExtensionRef
      extensionRef:
        group: haptic.rs
        kind: RoutePolicy
        name: tenants-not-found
