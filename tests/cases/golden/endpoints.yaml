# Only ready endpoints get new requests.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: app-2, namespace: shop, labels: {kubernetes.io/service-name: app}}
addressType: IPv4
ports: [{name: http, port: 9000}]
endpoints:
  - {addresses: [192.0.2.5], conditions: {ready: false, serving: true, terminating: true}}
  - {addresses: [192.0.2.3], conditions: {ready: true}}
  - {addresses: [192.0.2.4], conditions: {ready: false}}
