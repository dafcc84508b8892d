# Policies of Envoy Gateway. `envoy-gateway.converted.yaml` is the expected output.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: api, namespace: shop, labels: {tier: api}}
spec: {parentRefs: [{name: edge}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: api, namespace: shop}
spec:
  targetSelectors: [{kind: HTTPRoute, matchLabels: {tier: api}}]
  cors: {allowOrigins: ["https://*.shop.example"], allowMethods: [GET, PUT], maxAge: 1h}
  authorization:
    defaultAction: Deny
    rules:
      - {action: Deny, principal: {clientCIDRs: [10.9.0.0/16]}}
      - {action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}
  jwt:
    providers:
      - name: main
        issuer: https://id.example
        audiences: [shop]
        remoteJWKS: {uri: "https://id.example/keys"}
        claimToHeaders: [{claim: sub, header: X-User}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: login, namespace: office}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: https}]
  oidc:
    provider: {issuer: "https://id.example"}
    clientID: office
    clientSecret: {name: office-client}
    scopes: [email]
    redirectURL: https://office.example/callback
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: grpc-authorization, namespace: shop}
spec:
  targetRef: {group: gateway.networking.k8s.io, kind: HTTPRoute, name: admin}
  extAuth: {grpc: {backendRefs: [{name: porter, port: 9001}]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: allow-before-deny, namespace: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: reports}]
  authorization:
    defaultAction: Allow
    rules:
      - {action: Allow, principal: {clientCIDRs: [10.9.0.0/16]}}
      - {action: Deny, principal: {clientCIDRs: [10.0.0.0/8]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: credentials, namespace: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: feed}]
  basicAuth: {users: {name: readers}}
  apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [X-Key]}], sanitize: true}
  extAuth: {http: {backendRefs: [{name: porter, port: 9000}], path: /check, headersToBackend: [X-User]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: api, namespace: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: api}]
  timeout: {tcp: {connectTimeout: 2s}, http: {requestTimeout: 30s}}
  requestBuffer: {limit: 10M}
  proxyProtocol: {version: V2}
  loadBalancer: {type: ConsistentHash, consistentHash: {type: Header, header: {name: X-Tenant}}}
  healthCheck: {active: {type: HTTP, http: {path: /healthz}}, passive: {consecutive5XxErrors: 3}}
  retry: {numRetries: 4, retryOn: {triggers: [connect-failure, gateway-error]}}
  compression: [{type: Brotli}, {type: Gzip}]
  rateLimit:
    local:
      rules: [{clientSelectors: [{sourceCIDR: {type: Distinct, value: 0.0.0.0/0}}], limit: {requests: 100, unit: Minute}}]
    global:
      rules: [{limit: {requests: 5000, unit: Second}}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: ClientTrafficPolicy
metadata: {name: clients, namespace: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]
  tls: {minVersion: "1.3"}
