# The settings that replace ingress-nginx's ConfigMap, and how they combine with an Ingress's own keys.
prefix: nginx.ingress.kubernetes.io/
anchors:
  defaults: &defaults
    default_annotations:
      nginx.ingress.kubernetes.io/force-ssl-redirect: "true"
      nginx.ingress.kubernetes.io/proxy-read-timeout: "2"
      nginx.ingress.kubernetes.io/proxy-send-timeout: "2"
      nginx.ingress.kubernetes.io/auth-url: http://<auth>/global
      nginx.ingress.kubernetes.io/auth-response-headers: X-User
      nginx.ingress.kubernetes.io/allowlist-source-range: <net>.0/25
      nginx.ingress.kubernetes.io/denylist-source-range: <net>.9
      nginx.ingress.kubernetes.io/server-snippet: location /metrics { deny all; }
      nginx.ingress.kubernetes.io/configuration-snippet: 'more_set_headers "X-Global: 1"; if ($http_x_blocked) { return 403; }'
      nginx.ingress.kubernetes.io/default-backend: fallback/pages
  switches: &switches
    raw_urls: true
    nginx_defaults: {original_path: false, raw_urls: false, underscores_in_headers: true, backend_server_header: true}
    header_case: [SOAPAction, X-Request-Key]
    server_timeout: 2s
    default_annotations: {haptic.rs/response-headers: "Content-Security-Policy: <x1000><x1000><x1000>"}
  alice: &alice {scheme: https, headers: {Cookie: session=alice}}
  public: &public {enable-global-auth: false}
cases:
  - name: forced-https
    settings: *defaults
    ingresses:
      - {paths: [/default]}
      - {paths: [/on], annotations: {ssl-redirect: true}}
      - {paths: [/off], annotations: {ssl-redirect: false}}
      - {paths: [/unforced], annotations: {<<: *public, force-ssl-redirect: false}}
    nginx: |
      location /unforced { proxy_pass http://app; }
      location / { return 308 https://$host$request_uri; }
    requests:
      - {path: [/default, /on, /off], scheme: http, expect: 308}
      - {path: /unforced, scheme: http, expect: 200}

  - name: own-send-timeout
    settings: *defaults
    annotations: {<<: *public, proxy-send-timeout: 1}
    once: true
    requests: [{scheme: https, headers: {Mock-Delay: 9000}, expect: {status: 504, milliseconds: [1900, 6000]}}]

  - name: own-read-timeout
    settings: *defaults
    annotations: {<<: *public, proxy-read-timeout: 30}
    once: true
    requests: [{scheme: https, headers: {Mock-Delay: 2300}}]

  - name: stray-auth-keys
    settings: *defaults
    ingresses:
      - {paths: [/headers], annotations: {auth-response-headers: X-Email}}
      - {paths: [/signin], annotations: {auth-signin: https://login.test/start, auth-method: POST}}
      - {paths: [/own], annotations: {auth-url: http://<auth>/own, auth-response-headers: X-Email}}
    findings: [IgnoredAnnotation ingress-1 ... auth-response-headers, IgnoredAnnotation ingress-2 ... auth-signin]
    nginx: |
      location = /_global { internal; proxy_pass http://<auth>/global; }
      location = /_own { internal; proxy_pass http://<auth>/own; }
      location /own { auth_request /_own; auth_request_set $email $upstream_http_x_email; proxy_set_header X-Email $email; proxy_pass http://app; }
      location / { auth_request /_global; auth_request_set $user $upstream_http_x_user; proxy_set_header X-User $user; proxy_pass http://app; }
    compare: {backend: [x-user, x-email]}
    requests:
      - path: [/headers, /signin]
        scheme: https
        headers: {Cookie: session=alice, X-User: eve}
        expect: {auth: {method: GET, path: /global}, saw: {headers: {x-user: alice, x-email: null}}}
      - {path: /headers, scheme: https, headers: {Cookie: session=anonymous, X-User: eve}, expect: {saw: {headers: {x-user: null}}}}
      - {path: [/headers, /signin], scheme: https, expect: 401}
      - {<<: *alice, path: /own, expect: {auth: {path: /own}, saw: {headers: {x-user: null, x-email: alice@example.test}}}}

  - name: both-snippets
    settings: *defaults
    annotations:
      <<: *public
      server-snippet: location /own { return 200 "own"; }
      configuration-snippet: 'more_set_headers "X-Own: 1";'
    nginx: |
      location /own { return 200 "own"; }
      location / {
        more_set_headers "X-Own: 1";
        more_set_headers "X-Global: 1";
        if ($http_x_blocked) { return 403; }
        proxy_pass http://app;
      }
      location /metrics { deny all; }
    compare: {response: [x-own, x-global]}
    requests:
      - {scheme: https, expect: {headers: {x-own: 1, x-global: 1}}}
      - {scheme: https, headers: {X-Blocked: 1}, expect: 403}
      - {scheme: https, path: [/metrics, //metrics, /%6Detrics], expect: 403}
      - {scheme: https, path: /own, expect: {body: own}}

  - name: own-lists-replace
    settings: *defaults
    ingresses:
      - {paths: [/default], annotations: *public}
      - {paths: [/allow], annotations: {<<: *public, allowlist-source-range: "<net>.200,<net>.9"}}
      - {paths: [/deny], annotations: {<<: *public, denylist-source-range: <net>.8}}
    nginx: |
      location /default { deny <net>.9; allow <net>.0/25; deny all; proxy_pass http://app; }
      location /allow { deny <net>.9; allow <net>.200; allow <net>.9; deny all; proxy_pass http://app; }
      location /deny { deny <net>.8; allow <net>.0/25; deny all; proxy_pass http://app; }
    requests:
      - {scheme: https, path: [/default, /deny], expect: 200}
      - {scheme: https, path: /allow, expect: 403}
      - {scheme: https, path: /allow, source: 200, expect: 200}
      - {scheme: https, path: [/default, /deny], source: 200, expect: 403}
      - {scheme: https, path: [/default, /allow], source: 9, expect: 403}
      - {scheme: https, path: /deny, source: 9, expect: 200}
      - {scheme: https, path: /deny, source: 8, expect: 403}

  - name: root-goes-to-the-global-backend
    settings: *defaults
    paths: [/app]
    ingresses: [{host: own.<host>, paths: [/app], spec: {defaultBackend: {service: {name: other, port: {name: http}}}}}]
    objects:
      - {apiVersion: v1, kind: Service, metadata: {name: pages, namespace: fallback}, spec: {ports: [{name: http, port: 9000}]}}
      - apiVersion: discovery.k8s.io/v1
        kind: EndpointSlice
        metadata: {name: pages, namespace: fallback, labels: {kubernetes.io/service-name: pages}}
        addressType: IPv4
        ports: [{name: http, port: 9000}]
        endpoints: [{addresses: [<net>.50]}]
    requests:
      - {<<: *alice, path: /app, expect: {backend: app}}
      - {<<: *alice, path: [/, /unknown], expect: {backend: errors}}
      - {<<: *alice, host: own.<host>, path: /unknown, expect: {backend: other}}
      - {scheme: https, path: /unknown, expect: 401}
      - {<<: *alice, path: /metrics, expect: 403}

  - name: server-timeout-stays
    settings: *switches
    annotations: {proxy-send-timeout: 1}
    once: true
    requests: [{headers: {Mock-Delay: 9000}, expect: {status: 504, milliseconds: [1900, 6000]}}]

  - name: allowed-headers
    settings: *switches
    nginx: |
      underscores_in_headers on;
      location / { proxy_pass_header Server; proxy_pass http://app; }
    compare: {response: [server], backend: [api_key]}
    requests:
      - {headers: {Api_Key: 1, Mock-Header: "Server: Apache/2.4.1"}, expect: {headers: {server: Apache/2.4.1}, saw: {headers: {api_key: 1}}}}

  - name: underscores-forge-no-identity
    settings: *switches
    annotations: {auth-url: http://<auth>/, auth-response-headers: X-User}
    requests:
      - headers: {Cookie: session=anonymous, X_User: root, X_Forwarded_Host: forged.test, X_Real_IP: 192.0.2.1}
        expect: {saw: {headers: {x_user: null, x_forwarded_host: null, x_real_ip: null}}}

  - name: header-case
    settings: *switches
    nginx: location / { proxy_pass http://app; }
    compare: {response: [name/x-request-key], backend: [name/soapaction]}
    requests:
      - http2: false
        headers: {SOAPAction: order, Mock-Header: "X-Request-Key: 1"}
        expect: {headers: {name/x-request-key: X-Request-Key}, saw: {headers: {name/soapaction: SOAPAction}}}

  - name: header-case-from-http2
    settings: *switches
    requests: [{http2: true, headers: {SOAPAction: order}, expect: {saw: {headers: {name/soapaction: SOAPAction}}}}]

  - name: strict-urls
    settings: *switches
    requests:
      - {path: /a//b/../%7Ec, expect: {saw: {path: /a/~c}}}
      - {path: /search?q=café, expect: {status: 400, backend: none}}

  - name: large-default-header
    settings: *switches
    requests: [{headers: {Mock-Size: 200000}, expect: {headers: {content-security-policy: <x1000><x1000><x1000>}}}]

  # The rule without a host affects the whole process, in which no other case has an unknown host.
  - name: known-host-beside-no-host
    settings: *switches
    host: ""
    service: other
    ingresses: [{paths: [/app]}]
    requests:
      - {path: /app, expect: {backend: app}}
      - {path: [/, /a], expect: {status: 404, backend: none}}
      - {host: unknown.<host>, path: [/, /app], expect: {backend: other}}
