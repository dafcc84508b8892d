apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: account, namespace: shop}
spec:
  ingressClassName: haptic
  rules:
    - host: account.localhost
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
---
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata: {name: login, namespace: shop}
spec:
  targetRefs: [{group: networking.k8s.io, kind: Ingress, name: account}]
  oidcIssuer: http://127.63.0.31:9000
  oidcClientId: shop
  oidcSecret: login
  oidcClaimHeaders: [{name: X-User, claim: sub}]
  oidcForwardToken: true
  oidcSessionLifetime: 36500d
---
apiVersion: v1
kind: Secret
metadata: {name: login, namespace: shop}
stringData: {client-secret: not-a-secret, session-secret: not-a-secret-but-long-enough-for-a-session}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: plugin, namespace: shop}
spec:
  ingressClassName: haptic
  rules:
    - host: plugin.localhost
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
---
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata: {name: plugin, namespace: shop}
spec:
  targetRefs: [{group: networking.k8s.io, kind: Ingress, name: plugin}]
  plugins:
    - name: released
      settings: {secret: token/value, request: [{set: [x-edited, request]}], response: [{add: [x-edited, response]}]}
    - name: released
      settings: {when: /echo, echo: true}
    - name: released
      settings: {when: /write, steps: [{set: [value, recorded, 86400]}, {increment: [counter, 7, 86400]}]}
    - name: released
      settings: {when: /read, steps: [{get: value}, {increment: [counter, 0, 86400]}]}
---
apiVersion: v1
kind: Secret
metadata: {name: token, namespace: shop}
stringData: {value: granted}
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata: {name: released, namespace: haptic}
spec:
  module: {file: {path: ../request-plugin.wasm}}
  sha256: 6e6b3e5ae80f5af9dd8b759bc7ab8752474ce7bf4e45fffa767d6e5c548c68d0
  limits: {timeout: 5s}
  request: {timeout: 5s, bodyBytes: 1024, grants: {secrets: [token], state: true}}
