---
# From BackendTrafficPolicy shop/api
# NOT CONVERTED: spec.compression with Brotli; clients get gzip
# NOT CONVERTED: spec.rateLimit.global
# NOT CONVERTED: spec.timeout.http
# Note: for the rest, replace it with a RoutePolicy: for `rateLimit` use `rateLimit` or `sharedRateLimit`; for `timeout` use `responseTimeout` or `connectTimeout`
# Note: only idempotent requests are repeated after they have reached a backend
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: api-traffic
  namespace: shop
  annotations:
    haptic.rs/converted-from: BackendTrafficPolicy/api
spec:
  targetRefs:
  - group: gateway.networking.k8s.io
    kind: HTTPRoute
    name: api
  connectTimeout: 2s
  maxBodySize: 10000000
  proxyProtocol: v2
  hashBy: $http_x_tenant
  checkInterval: 3s
  checkTimeout: 1s
  checkRise: 1
  checkPath: /healthz
  outlierErrors: 3
  retries: 4
  retryOn:
  - conn-failure
  - '502'
  - '503'
  - '504'
  compression: true
  rateLimit:
  - 100/1m
# Keep ClientTrafficPolicy shop/clients: nothing replaces it
# NOT CONVERTED: the whole policy; replace it with a RoutePolicy: for `minVersion` use the Gateway's annotation `haptic.rs/minimum-tls-version`, or the setting `minimum_tls_version`
---
# From SecurityPolicy office/login
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: login-security
  namespace: office
  annotations:
    haptic.rs/converted-from: SecurityPolicy/login
spec:
  targetRefs:
  - group: gateway.networking.k8s.io
    kind: Gateway
    name: edge
    sectionName: https
  oidcIssuer: https://id.example
  oidcClientId: office
  oidcSecret: office-client
  oidcScopes:
  - openid
  - email
  oidcRedirectPath: /callback
  oidcLogoutPath: /logout
---
# From SecurityPolicy shop/allow-before-deny
# NOT CONVERTED: spec.authorization
# Note: for the rest, replace it with a RoutePolicy: for `clientCIDRs` use `allowList` or `denyList`
# Note: the policy of the Gateway now applies to these routes too; in Envoy Gateway, this one replaced it
# Note: the routes are closed until you remove fixedResponseStatus, and 0.0.0.0/0 and ::/0 from denyList
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: allow-before-deny-security
  namespace: shop
  annotations:
    haptic.rs/converted-from: SecurityPolicy/allow-before-deny
spec:
  targetRefs:
  - group: gateway.networking.k8s.io
    kind: HTTPRoute
    name: reports
  denyList:
  - 0.0.0.0/0
  - ::/0
  fixedResponseStatus: 403
---
# From SecurityPolicy shop/api
# Note: a RoutePolicy has no selectors; add each new route to its targetRefs, or use platform_policies
# Note: the policy of the Gateway now applies to these routes too; in Envoy Gateway, this one replaced it
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: api-security
  namespace: shop
  annotations:
    haptic.rs/converted-from: SecurityPolicy/api
spec:
  targetRefs:
  - group: gateway.networking.k8s.io
    kind: HTTPRoute
    name: api
  cors: true
  corsMethods:
  - GET
  - PUT
  corsHeaders:
  - Accept
  corsOrigins:
  - https://*.shop.example
  corsMaxAge: 1h
  allowList:
  - 10.0.0.0/8
  denyList:
  - 10.9.0.0/16
  jwtIssuer: https://id.example
  jwtAudiences:
  - shop
  jwtJwksUrl: https://id.example/keys
  jwtAlgorithms:
  - RS256
  - RS384
  - RS512
  - PS256
  - PS384
  - PS512
  - ES256
  - ES384
  - EdDSA
  jwtClaimHeaders:
  - name: X-User
    claim: sub
---
# From SecurityPolicy shop/credentials
# Note: copy the key .htpasswd of Secret readers to the key auth; until then the routes are closed
# Note: the policy of the Gateway now applies to these routes too; in Envoy Gateway, this one replaced it
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: credentials-security
  namespace: shop
  annotations:
    haptic.rs/converted-from: SecurityPolicy/credentials
spec:
  targetRefs:
  - group: gateway.networking.k8s.io
    kind: HTTPRoute
    name: feed
  basicAuthSecret: readers
  basicAuthForward: true
  apiKeySecret: keys
  apiKeyHeader: X-Key
  authUrl: http://porter.shop.svc:9000/check$request_uri
  authResponseHeaders:
  - X-User
  authProtocol: envoy
---
# From SecurityPolicy shop/grpc-authorization
# NOT CONVERTED: spec.extAuth
# Note: for the rest, replace it with a RoutePolicy: for `extAuth` use an HTTP service in `authUrl`, because gRPC authorization is not supported
# Note: the policy of the Gateway now applies to these routes too; in Envoy Gateway, this one replaced it
# Note: the routes are closed until you remove fixedResponseStatus, and 0.0.0.0/0 and ::/0 from denyList
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: grpc-authorization-security
  namespace: shop
  annotations:
    haptic.rs/converted-from: SecurityPolicy/grpc-authorization
spec:
  targetRefs:
  - group: gateway.networking.k8s.io
    kind: HTTPRoute
    name: admin
  denyList:
  - 0.0.0.0/0
  - ::/0
  fixedResponseStatus: 403
