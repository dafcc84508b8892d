# Native annotations that depend on the operator's settings. All cases share one configuration.
prefix: haptic.rs/
defaults:
  # These libraries would apply their own defaults.
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
  config:
    templating: {rawText: Allowed}
    templateSnippets:
      frontends/90-silent:
        template: |
          frontend silent from haptic
            mode tcp
            no log
            {{ bind("silent", 9070, address="<net>.70") }}
            tcp-request inspect-delay 30s
            tcp-request content reject if WAIT_END
  settings:
    tls_passthrough: true
    shared_secrets: [shared/users, open/*]
    shared_services: [shared/sorry]
    default_annotations:
      haptic.rs/auth-url: http://<auth>/global
      haptic.rs/max-body-size: 1k
      haptic.rs/hsts: max-age=60
      haptic.rs/response-headers: "X-Default: applied"
anchors:
  session: &session {Cookie: session=alice}
cases:
  - name: default-annotations
    spec: {defaultBackend: {service: {name: other, port: {name: http}}}}
    paths: [/a]
    ingresses:
      - {paths: [/own], annotations: {auth-url: "http://<auth>/own", max-body-size: 0, response-headers: "X-Own: applied"}}
      - {paths: [/public], annotations: {default-auth: false}}
      - {paths: [/required], annotations: {default-auth: true}}
      - {paths: [/both], annotations: {default-auth: false, auth-url: "http://<auth>/own"}}
    requests:
      - {path: [/a, /unmatched, /own, /required, /both], scheme: both, expect: 401}
      - {path: [/a, /unmatched, /required], headers: *session, expect: {auth: {path: /global}, headers: {x-default: applied}}}
      - {path: /a, headers: *session, body: 2000, expect: 413}
      - {path: /own, headers: *session, body: 2000, expect: {auth: {path: /own}, headers: {x-default: null, x-own: applied}}}
      - {path: /public, expect: {auth: {count: 0}, headers: {x-default: applied}}}

  - name: invalid-value-keeps-the-default
    annotations_only: A Gateway API route gets only the access control of `default_annotations`.
    annotations: {hsts: always}
    findings: [InvalidValue haptic.rs/hsts]
    requests:
      - {scheme: https, headers: *session, expect: {headers: {strict-transport-security: max-age=60}}}

  - name: default-backend-for-all-hosts
    annotations: {default-auth: false, allow-list: <net>.7}
    spec: {rules: [], defaultBackend: {service: {name: other, port: {name: http}}}}
    requests:
      - {scheme: both, expect: 403}
      - {scheme: both, source: 7, expect: {backend: other}}

  - name: shared-secrets
    secrets: {shared/users: &users {auth: "alice:<apr1>"}, shared/private: *users, open/users: *users}
    ingresses:
      - {paths: [/named], annotations: {default-auth: false, basic-auth-secret: shared/users}}
      - {paths: [/wildcard], annotations: {default-auth: false, basic-auth-secret: open/users}}
      - {paths: [/private], annotations: {default-auth: false, basic-auth-secret: shared/private}}
    findings: [ReferenceNotPermitted Secret shared/private, RouteClosed ingress-3]
    requests:
      - {path: [/named, /wildcard], user: "alice:secret"}
      - {path: [/named, /wildcard], expect: 401}
      - {path: /private, user: "alice:secret", expect: 403}

  - name: shared-services
    service: empty
    annotations: {default-auth: false, fallback-service: shared/sorry}
    objects:
      - {apiVersion: v1, kind: Service, metadata: {name: sorry, namespace: shared}, spec: {ports: [{name: http, port: 9000}]}}
      - apiVersion: discovery.k8s.io/v1
        kind: EndpointSlice
        metadata: {name: sorry, namespace: shared, labels: {kubernetes.io/service-name: sorry}}
        addressType: IPv4
        ports: [{name: http, port: 9000}]
        endpoints: [{addresses: [<net>.42]}]
    requests:
      - {expect: {backend: other}}

  # The frontend `silent` never completes a TLS handshake, which counts as connecting. The default timeout is 1 s.
  - name: connect-timeouts
    service: silent
    annotations: {default-auth: false, backend-protocol: https, retries: 0, connect-timeout: 1500ms}
    ingresses:
      - {paths: [/basic], service: silent, annotations: {default-auth: false, backend-protocol: https, retries: 0, timeout-connect: 1500ms}}
    objects:
      - {apiVersion: v1, kind: Service, metadata: {name: silent}, spec: {ports: [{name: http, port: 9000}]}}
      - apiVersion: discovery.k8s.io/v1
        kind: EndpointSlice
        metadata: {name: silent, labels: {kubernetes.io/service-name: silent}}
        addressType: IPv4
        ports: [{name: http, port: 9070}]
        endpoints: [{addresses: [<net>.70]}]
    requests:
      - {path: [/, /basic], http2: false, expect: {status: 503, milliseconds: [1400, 10000]}}

  - name: backend-snippet
    annotations: {default-auth: false, backend-snippet: http-request set-header X-Snippet applied}
    requests:
      - {scheme: both, expect: {saw: {headers: {x-snippet: applied}}}}

  - name: tls-passthrough
    service: secure
    annotations: {default-auth: false, tls-passthrough: true}
    requests:
      - {scheme: https, expect: {saw: {headers: {mock-sni: <host>, x-forwarded-for: null}}}}
      - {scheme: http, expect: 308}

  # HAProxy cannot authenticate requests that it does not decrypt.
  - name: tls-passthrough-with-access-control
    service: secure
    annotations: {tls-passthrough: true}
    ingresses:
      - {host: list.<host>, service: secure, annotations: {default-auth: false, tls-passthrough: true, allow-list: <net>.7}}
    findings: [InvalidValue TLS passthrough, RouteClosed ingress-1]
    forbidden_findings: [RouteClosed ingress-2]
    requests:
      - {scheme: https, expect: {status: {0: [0, 1], 403: [0, 1]}, backend: none}}
      - {scheme: https, host: list.<host>, expect: {status: 0, backend: none}}
      - {scheme: https, host: list.<host>, source: 7, expect: {backend: secure}}
