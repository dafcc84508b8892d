apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: haptic}
spec: {controller: haptic.rs/ingress}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, namespace: shop}
spec:
  ingressClassName: haptic
  rules:
    - host: shop.localhost
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
          - {path: /api, pathType: Prefix, backend: {service: {name: api, port: {name: http}}}}
          - {path: /closed, pathType: Exact, backend: {service: {name: closed, port: {name: http}}}}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web, namespace: shop, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
ports: [{name: http, port: 9000}]
endpoints: [{addresses: [127.63.0.11]}]
---
apiVersion: v1
kind: Service
metadata: {name: api, namespace: shop}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: api, namespace: shop, labels: {kubernetes.io/service-name: api}}
addressType: IPv4
ports: [{name: http, port: 9000}]
endpoints: [{addresses: [127.63.0.21]}]
---
apiVersion: v1
kind: Service
metadata: {name: closed, namespace: shop}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: admin, namespace: shop, annotations: {haptic.rs/basic-auth-secret: users}}
spec:
  ingressClassName: haptic
  rules:
    - host: shop.localhost
      http:
        paths:
          - {path: /admin, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
---
# The password is `open-sesame`.
apiVersion: v1
kind: Secret
metadata: {name: users, namespace: shop}
stringData: {auth: "admin:$2b$05$haptichaptichaptichapewAIg7nzM2p4fW21PQ5rq54iAL//KXGm"}
