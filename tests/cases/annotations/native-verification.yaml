# The certificates of the servers that URLs and ExternalName Services name. The system does not trust <server_ca>.
prefix: haptic.rs/
defaults:
  # These libraries would apply their own defaults.
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
anchors:
  cas: &cas {ca: {ca.crt: <server_ca>}, wrong-ca: {ca.crt: <other_ca>}}
  alice: &alice {Cookie: session=alice}
  unverified: &unverified {status: 500, backend: none, auth: {count: 0}}
  login: &login https://login.test:9443/verify
  shadow: &shadow https://shadow.test:9443/copy
  vendor: &vendor
    apiVersion: v1
    kind: Service
    metadata: {name: vendor}
    spec: {type: ExternalName, externalName: backend.test, ports: [{name: http, port: 9000}]}
cases:
  - name: auth-url-without-a-trusted-certificate
    ingresses:
      - {paths: [/name], annotations: {auth-url: *login}}
      - {paths: [/address], annotations: {auth-url: "https://<auth_tls>/verify"}}
      - {paths: [/skipped], annotations: {auth-url: *login, auth-skip-tls-verify: true}}
    findings: [InvalidValue IP address]
    requests:
      - {path: /skipped, headers: *alice, expect: {backend: app, auth: {headers: {mock-sni: login.test}}}}
      - {path: [/name, /address], headers: *alice, expect: *unverified}

  # The first request leaves a verified connection to the address that all the others have too.
  - name: auth-ca-secret
    secrets: *cas
    annotations: {auth-url: *login, auth-ca-secret: ca}
    ingresses:
      - {paths: [/wrong-name], annotations: {auth-url: "https://other.login.test:9443/verify", auth-ca-secret: ca}}
      - {paths: [/wrong-ca], annotations: {auth-url: *login, auth-ca-secret: wrong-ca, auth-skip-tls-verify: true}}
      - {paths: [/system], annotations: {auth-url: *login}}
      - {paths: [/pods], annotations: {auth-url: "https://login-tls.<namespace>.svc:9443/verify", auth-ca-secret: wrong-ca}}
    requests:
      - {headers: *alice, expect: {backend: app, auth: {headers: {mock-sni: login.test}}}}
      - {path: [/wrong-name, /wrong-ca, /system, /pods], headers: *alice, expect: *unverified}

  - name: unusable-auth-ca-closes-the-route
    annotations_only: the findings name Ingresses
    secrets: {ca: {ca.crt: <server_ca>}, text: {ca.crt: text}, <other_namespace>/ca: {ca.crt: <server_ca>}}
    ingresses:
      - {paths: [/missing], annotations: {auth-url: *login, auth-ca-secret: missing}}
      - {paths: [/invalid], annotations: {auth-url: *login, auth-ca-secret: text}}
      - {paths: [/foreign], annotations: {auth-url: *login, auth-ca-secret: <other_namespace>/ca}}
      - {paths: [/plain], annotations: {auth-url: "http://<auth>/verify", auth-ca-secret: ca}}
    findings:
      - UnresolvedReference missing
      - UnresolvedReference cannot verify a server
      - ReferenceNotPermitted auth-ca-secret
      - InvalidValue has no TLS
      - RouteClosed
    requests:
      - {path: [/missing, /invalid, /foreign, /plain], headers: *alice, expect: {status: 403, auth: {count: 0}}}

  - name: mirror-url
    secrets: *cas
    annotations: {mirror-url: *shadow, mirror-ca-secret: ca}
    ingresses:
      - {paths: [/skipped], annotations: {mirror-url: "https://<mirror_tls>/copy", mirror-skip-tls-verify: true}}
      - {paths: [/system], annotations: {mirror-url: *shadow}}
      - {paths: [/wrong-ca], annotations: {mirror-url: *shadow, mirror-ca-secret: wrong-ca}}
    requests:
      - {path: [/, /skipped], expect: {backend: app, mirror: {path: /copy, headers: {mock-tls: "~TLS"}}}}
      - {path: [/system, /wrong-ca], expect: {backend: app, mirror: {count: 0}}}

  - name: external-name
    reload: true
    secrets: *cas
    objects: [*vendor]
    ingresses:
      - {paths: [/ca], service: vendor, annotations: &private {backend-protocol: https, backend-ca-secret: ca}}
      - {paths: [/skipped], service: vendor, annotations: {backend-protocol: https, backend-skip-tls-verify: true}}
      - {paths: [/system], service: vendor, annotations: {backend-protocol: https, retries: 0}}
      - {paths: [/wrong-name], service: vendor, annotations: {<<: *private, backend-server-name: other.test, retries: 0}}
      - {paths: [/pods], service: secure, annotations: {backend-protocol: https}}
    requests:
      - {path: [/ca, /skipped], wait: true, expect: {saw: {headers: {mock-sni: backend.test}}}}
      - {path: [/system, /wrong-name], expect: {status: 503, backend: none}}
      - {path: /pods, expect: {saw: {headers: {mock-tls: "~TLS"}}}}

  - name: external-name-in-a-url
    reload: true
    secrets: *cas
    objects:
      - {<<: *vendor, spec: {type: ExternalName, externalName: login.test, ports: [{name: http, port: 9443}]}}
    ingresses:
      - {paths: [/ca], annotations: {auth-url: &url "https://vendor.<namespace>.svc:9443/verify", auth-ca-secret: ca}}
      - {paths: [/skipped], annotations: {auth-url: *url, auth-skip-tls-verify: true}}
      - {paths: [/system], annotations: {auth-url: *url}}
    requests:
      - {path: [/ca, /skipped], headers: *alice, wait: true, expect: {backend: app}}
      - {path: /system, headers: *alice, expect: *unverified}

  - name: trusted-cas
    reload: true
    settings: {trusted_cas: <server_ca>}
    secrets: *cas
    objects: [*vendor]
    ingresses:
      - {paths: [/login], annotations: {auth-url: *login}}
      - {paths: [/wrong-name], annotations: {auth-url: "https://other.login.test:9443/verify"}}
      - {paths: [/own-ca], annotations: {auth-url: *login, auth-ca-secret: wrong-ca}}
      - {paths: [/mirror], annotations: {mirror-url: *shadow}}
      - {paths: [/vendor], service: vendor, annotations: {backend-protocol: https}}
    requests:
      - {path: /login, headers: *alice, expect: {backend: app}}
      - {path: [/wrong-name, /own-ca], headers: *alice, expect: *unverified}
      - {path: /mirror, expect: {backend: app, mirror: {path: /copy}}}
      - {path: /vendor, wait: true, expect: {backend: secure}}
