apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, namespace: shop}
spec:
  ingressClassName: haptic
  rules: [{host: shop.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop-v2
  namespace: shop
  annotations: {haptic.rs/canary: "true", haptic.rs/canary-weight: "10"}
spec:
  ingressClassName: haptic
  rules: [{host: shop.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]
---
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata: {name: office, namespace: shop}
spec:
  targetRefs: [{group: networking.k8s.io, kind: Ingress, name: shop}]
  allowList: [192.0.2.0/24]
