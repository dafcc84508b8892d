# Unlike ingress-nginx, haptic verifies the servers that DNS names. The system does not trust <server_ca>.
prefix: nginx.ingress.kubernetes.io/
anchors:
  alice: &alice {Cookie: session=alice}
  own: &own https://$host:8443/verify
  reason: &reason ingress-nginx accepts every certificate
cases:
  - name: own-host
    tls: true
    secrets: {ca: {ca.crt: <server_ca>}}
    annotations: {auth-url: *own}
    ingresses:
      - {tls: true, paths: [/ca], annotations: {auth-url: *own, haptic.rs/auth-ca-secret: ca}}
      - {tls: true, paths: [/skipped], annotations: {auth-url: *own, haptic.rs/auth-skip-tls-verify: true}}
      - {tls: true, paths: [/verify], service: login}
    requests:
      - {scheme: https, path: [/ca, /skipped], headers: *alice, expect: {backend: app, auth: {path: /verify}}}
      - {scheme: https, headers: *alice, differs: *reason, expect: {status: 500, backend: none, auth: {count: 0}}}

  - name: mirror-target
    annotations: {mirror-target: "https://shadow.test:9443/copy"}
    requests: [{differs: *reason, expect: {backend: app, mirror: {count: 0}}}]

  - name: external-name
    reload: true
    service: vendor
    annotations: {backend-protocol: HTTPS}
    ingresses:
      - {paths: [/off], service: vendor, annotations: {backend-protocol: HTTPS, proxy-ssl-verify: "off"}}
    objects:
      - apiVersion: v1
        kind: Service
        metadata: {name: vendor}
        spec: {type: ExternalName, externalName: backend.test, ports: [{name: http, port: 9000}]}
    requests:
      - {path: /off, wait: true, expect: {saw: {headers: {mock-sni: backend.test}}}}
      - {differs: *reason, expect: {status: 503, backend: none}}
