# With default settings, a host belongs to one namespace. The rival's backend is `other`.
prefix: haptic.rs/
defaults:
  isolated: true
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
  settings: {external_names: {allowed_networks: [], allowed_names: [shadow.test]}}
anchors:
  rival: &rival {namespace: <other_namespace>, service: other}
  users: &users {users: {auth: "ann:<apr1>"}}
cases:
  - name: path-of-a-foreign-host
    annotations: {basic-auth-secret: users}
    secrets: *users
    ingresses: [{<<: *rival, paths: [/account, /.well-known/acme-challenge]}]
    findings: [RouteConflict belongs to the namespace <namespace>]
    requests:
      - {path: /account, user: "ann:secret", expect: {backend: app}}
      - {path: /.well-known/acme-challenge/a, user: "ann:secret", expect: {backend: app}}

  - name: newer-wildcard
    host: a.<host>
    paths: [/v1]
    ingresses: [{<<: *rival, host: "*.<host>"}]
    requests: [{host: a.<host>, path: /v2, expect: 404}, {host: b.<host>, expect: {backend: other}}]

  - name: older-wildcard
    host: "*.<host>"
    ingresses: [{<<: *rival, host: a.<host>}]
    findings: [RouteConflict belongs to the namespace <namespace>]
    requests: [{host: a.<host>, expect: {backend: app}}]

  - name: rules-without-a-host
    alone: true
    paths: [/v1]
    ingresses: [{<<: *rival, host: "", paths: [/v2]}]
    requests: [{path: /v2, expect: 404}, {host: unknown.test, path: /v2, expect: {backend: other}}]

  - name: shared-by-the-operator
    settings: {shared_hosts: {<host>: [<other_namespace>], "*": [<other_namespace>]}}
    paths: [/v1]
    ingresses: [{<<: *rival, paths: [/v2]}, {host: a.<host>, paths: [/v1]}, {<<: *rival, host: "", paths: [/v3]}]
    requests:
      - {path: /v1, expect: {backend: app}}
      - {path: /v2, expect: {backend: other}}
      - {host: a.<host>, path: /v3, expect: {backend: other}}

  - name: copies-of-a-wildcard-certificate
    host: a.<host>
    spec: {tls: [{hosts: ["*.<host>"], secretName: wildcard-tls}]}
    ingresses: [{<<: *rival, host: b.<host>, spec: {tls: [{hosts: ["*.<host>"], secretName: wildcard-tls}]}}]
    forbidden_findings: [RouteConflict]
    requests: [{scheme: https, host: a.<host>, expect: {backend: app}}, {scheme: https, host: b.<host>, expect: {backend: other}}]

  - name: private-addresses
    reload: true
    host: address.<host>
    annotations: {auth-url: "http://<auth>/"}
    objects:
      - {apiVersion: v1, kind: Service, metadata: {name: by-address}, spec: {type: ExternalName, externalName: <net>.1}}
      - {apiVersion: v1, kind: Service, metadata: {name: by-name}, spec: {type: ExternalName, externalName: login.test}}
    ingresses:
      - {host: name.<host>, annotations: {auth-url: "http://login.test:9000/"}}
      - {host: service.<host>, annotations: {auth-url: "http://login.<namespace>.svc:9000/"}}
      - {host: copy.<host>, annotations: {mirror-url: "http://<mirror>/"}}
      - {host: listed.<host>, annotations: {mirror-url: "http://shadow.test:9000/"}}
      - host: external.<host>
        spec:
          rules:
            - host: external.<host>
              http:
                paths:
                  - {path: /address, pathType: Prefix, backend: {service: {name: by-address, port: {number: 9000}}}}
                  - {path: /name, pathType: Prefix, backend: {service: {name: by-name, port: {number: 9000}}}}
    findings: [ReferenceNotPermitted auth-url ... private address, ReferenceNotPermitted mirror-url ... private address, ReferenceNotPermitted by-address, RouteClosed]
    requests:
      - {host: address.<host>, expect: 403}
      - {host: name.<host>, expect: {status: 500, backend: none}}
      - {host: service.<host>, expect: 401}
      - {host: copy.<host>, expect: {backend: app, mirror: {count: 0}}}
      - {host: listed.<host>, expect: {backend: app, mirror: {count: 1}}}
      - {host: external.<host>, path: [/address, /name], expect: 503}

  - name: private-default
    settings: {default_annotations: {haptic.rs/auth-url: "http://<auth>/"}}
    paths: [/]
    ingresses: [{host: own.<host>, annotations: {auth-url: "http://<auth>/own"}}]
    findings: [ReferenceNotPermitted private address, RouteClosed]
    requests: [{expect: 401}, {host: own.<host>, expect: 403}]

  - name: password-without-tls
    tls: true
    annotations: {basic-auth-secret: users}
    secrets: *users
    ingresses:
      - {host: plain.<host>, annotations: {basic-auth-secret: users}}
      - {host: declined.<host>, tls: true, annotations: {basic-auth-secret: users, https-redirect: false}}
      - {host: sibling.<host>, tls: true}
      - {host: sibling.<host>, paths: [/admin], annotations: {basic-auth-secret: users}}
    requests:
      - {scheme: http, expect: {status: 308, headers: {www-authenticate: null}}}
      - {scheme: https, expect: 401}
      - {scheme: http, host: plain.<host>, expect: 401}
      - {scheme: http, host: declined.<host>, expect: 401}
      - {scheme: http, host: sibling.<host>, path: /admin, expect: 308}
      - {scheme: http, host: sibling.<host>, expect: {backend: app}}

  - name: client-certificate-of-the-host
    without: []
    reload: true
    tls: true
    annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: <namespace>/ca}
    secrets: {ca: {ca.crt: <client_ca>}}
    ingresses:
      - {paths: [/api], tls: true, service: other}
      - {host: b.<host>, tls: true, annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: <namespace>/absent}}
      - {host: b.<host>, paths: [/api], tls: true, service: other}
    findings: [UnresolvedReference absent, RouteClosed another Ingress has auth-tls-secret]
    requests:
      - {scheme: https, path: /api, expect: 400}
      - {scheme: https, path: /api, certificate: alice, expect: {backend: other}}
      - {scheme: https, host: b.<host>, path: /api, expect: 403}

  - name: misplaced-keys
    host: a.<host>
    annotations: {haptic.io/allow-list: 192.0.2.0/24}
    service_annotations: {canary: {allow-list: 192.0.2.0/24}}
    ingresses:
      - {host: b.<host>, annotations: {nginx.org/basic-auth-secret: users}}
      - {host: c.<host>, annotations: {nginx.org/basic-auth-secret: users, allow-list: <client>}}
      - {host: d.<host>, paths: [/, {path: /private, service: canary}]}
    findings: [InvalidValue did you mean haptic.rs/allow-list, InvalidValue nginx.org/basic-auth-secret, InvalidValue on Service <namespace>/canary, RouteClosed]
    requests:
      - {host: a.<host>, expect: 403}
      - {host: b.<host>, expect: 403}
      - {host: c.<host>, expect: {backend: app}}
      - {host: d.<host>, expect: {backend: app}}
      - {host: d.<host>, path: [/private, /x/..%2Fprivate], expect: 403}
