# The BackendTLSPolicy of a Service that a RoutePolicy names in a URL.
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
  routes: [{rules: [{policy: policy-1}]}]
  policies: [{authUrl: "https://login-tls.<namespace>.svc:9443/verify", authSkipTlsVerify: true}]
  reload: true
anchors:
  alice: &alice {Cookie: session=alice}
  unverified: &unverified {status: 500, backend: none, auth: {count: 0}}
  policy: &policy
    apiVersion: gateway.networking.k8s.io/v1
    kind: BackendTLSPolicy
    metadata: {name: login}
    spec:
      targetRefs: [{group: "", kind: Service, name: login-tls}]
      validation: {hostname: backend.test, caCertificateRefs: [{group: "", kind: Secret, name: ca}]}
cases:
  - name: right-ca
    secrets: {ca: {ca.crt: <server_ca>}}
    objects: [*policy]
    requests: [{headers: *alice, expect: {backend: app, auth: {headers: {mock-sni: backend.test}}}}]

  - name: wrong-ca
    secrets: {ca: {ca.crt: <other_ca>}}
    objects: [*policy]
    requests: [{headers: *alice, expect: *unverified}]

  - name: missing-ca
    objects: [*policy]
    requests: [{headers: *alice, expect: *unverified}]
