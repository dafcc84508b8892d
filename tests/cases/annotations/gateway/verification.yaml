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

  - name: a-tcproute-reports-the-policy-that-it-lacks
    gateway: {listeners: [{name: tcp, protocol: TCP, port: 8090}]}
    routes: [{kind: TCPRoute, listener: tcp}]
    policies: []
    secrets: {ca: {ca.crt: <server_ca>}}
    objects:
      - <<: *policy
        spec:
          targetRefs: [{group: "", kind: Service, name: app}]
          validation: {hostname: backend.test, caCertificateRefs: [{group: "", kind: Secret, name: ca}]}
    findings: [UnsupportedValue does not apply to a TCPRoute]
    requests: [{scheme: http, http2: false, port: 8090, expect: {backend: app}}]
