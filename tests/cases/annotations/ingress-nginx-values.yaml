# Values and directives that ingress-nginx accepts.
prefix: nginx.ingress.kubernetes.io/
cases:
  - name: service-variables
    annotations:
      upstream-vhost: $service_name.$namespace.svc.cluster.local
      configuration-snippet: proxy_set_header L5d-Dst-Override $service_name:$service_port;
    paths: [/, {path: /other, service: other}]
    ingresses:
      - annotations: {upstream-vhost: "$service_name:$service_port"}
        spec: {rules: [{host: <host>, http: {paths: [{path: /number, pathType: Prefix, backend: {service: {name: app, port: {number: 9000}}}}]}}]}
    nginx: |
      location /number { proxy_set_header Host app:9000; proxy_pass http://app; }
      location /other { proxy_set_header Host other.<namespace>.svc.cluster.local; proxy_set_header L5d-Dst-Override other:http; proxy_pass http://other; }
      location / { proxy_set_header Host app.<namespace>.svc.cluster.local; proxy_set_header L5d-Dst-Override app:http; proxy_pass http://app; }
    compare: {backend: [host, l5d-dst-override]}
    requests:
      - {expect: {saw: {headers: {host: app.<namespace>.svc.cluster.local}}}}
      - {path: /other, expect: {saw: {headers: {host: other.<namespace>.svc.cluster.local}}}}
      - {path: /number, expect: {saw: {headers: {host: "app:9000"}}}}

  - name: auth-variable-in-signin
    annotations:
      auth-url: http://<auth>/check
      auth-signin: https://login.test/?rd=$request_uri&user=$auth_user
      configuration-snippet: |
        auth_request_set $auth_user $upstream_http_x_user;
        proxy_set_header X-Who $auth_user;
    nginx: |
      location = /_external-auth { internal; proxy_pass http://<auth>/check; }
      location @signin { return 302 https://login.test/?rd=$request_uri&user=$auth_user; }
      location / {
        auth_request /_external-auth;
        error_page 401 = @signin;
        auth_request_set $auth_user $upstream_http_x_user;
        proxy_set_header X-Who $auth_user;
        proxy_pass http://app;
      }
    compare: {backend: [x-who]}
    requests:
      - {scheme: both, headers: {Auth-Mock-Header: "X-User: ann"}, expect: {status: 302, headers: {location: https://login.test/?rd=/&user=ann}}}
      - {scheme: both, headers: {X-User: eve}, expect: {status: 302, headers: {location: https://login.test/?rd=/&user=}}}
      - {headers: {Cookie: session=alice}, expect: {saw: {headers: {x-who: alice}}}}

  - name: snippet-variables-in-annotations
    ingresses:
      - {paths: [/host], annotations: {configuration-snippet: set $tenant blue;, upstream-vhost: $tenant.inner.test}}
      - {paths: [/moved], annotations: {configuration-snippet: set $tenant blue;, temporal-redirect: https://new.test/$tenant}}
    nginx: |
      location /host { set $tenant blue; proxy_set_header Host $tenant.inner.test; proxy_pass http://app; }
      location /moved { set $tenant blue; return 302 https://new.test/$tenant; }
    compare: {backend: [host]}
    requests:
      - {path: /host, expect: {saw: {headers: {host: blue.inner.test}}}}
      - {path: /moved, expect: {status: 302, headers: {location: https://new.test/blue}}}

  - name: origin-without-a-scheme
    annotations: {enable-cors: true, cors-allow-origin: "https://app.test, localhost:3000"}
    findings: ["IgnoredAnnotation localhost:3000"]
    forbidden_findings: [RouteClosed]
    requests:
      - {scheme: both, headers: {Origin: https://app.test}, expect: {headers: {access-control-allow-origin: https://app.test}}}
      - {headers: {Origin: "http://localhost:3000"}, expect: &no-cors {backend: app, headers: {access-control-allow-origin: null}}}
      - {headers: {Origin: "localhost:3000"}, expect: *no-cors}

  - name: exposed-headers-of-the-backend
    ingresses:
      - {paths: [/], annotations: {enable-cors: true}}
      - {paths: [/own], annotations: {enable-cors: true, cors-expose-headers: X-Total}}
    nginx: |
      location /own { more_set_headers "Access-Control-Expose-Headers: X-Total"; proxy_pass http://app; }
      location / { proxy_pass http://app; }
    compare: {response: [access-control-expose-headers]}
    requests:
      - headers: &exposing {Origin: https://app.test, Mock-Header: "Access-Control-Expose-Headers: Content-Disposition"}
        expect: {headers: {access-control-expose-headers: Content-Disposition}}
      - {path: /own, headers: *exposing, expect: {headers: {access-control-expose-headers: X-Total}}}

  - name: redirects-to-a-path
    ingresses:
      - {paths: [/old], annotations: {permanent-redirect: /new}}
      - {paths: [/relative], annotations: {permanent-redirect: /new, relative-redirects: true}}
      - {paths: [/snippet], annotations: {configuration-snippet: return 302 /ui;, relative-redirects: true}}
      - {paths: [/absolute], annotations: {configuration-snippet: return 302 /ui;, relative-redirects: false}}
      - {paths: [/url], annotations: {permanent-redirect: https://new.test/, relative-redirects: true}}
    nginx: |
      location /old { return 301 /new; }
      location /relative { absolute_redirect off; return 301 /new; }
      location /snippet { absolute_redirect off; return 302 /ui; }
      location /absolute { return 302 /ui; }
      location /url { absolute_redirect off; return 301 https://new.test/; }
    compare: {response: [location]}
    requests:
      - {path: /old?a=b, expect: {status: 301, headers: {location: http://<host>/new}}}
      - {path: /old, scheme: https, expect: {status: 301, headers: {location: https://<host>/new}}}
      - {path: /relative, expect: {status: 301, headers: {location: /new}}}
      - {path: /snippet, expect: {status: 302, headers: {location: /ui}}}
      - {path: /absolute, expect: {status: 302, headers: {location: http://<host>/ui}}}
      - {path: /url, expect: {status: 301, headers: {location: https://new.test/}}}

  - name: backend-secret-with-only-a-ca
    secrets: {ca: {ca.crt: <server_ca>}, wrong: {ca.crt: <other_ca>}}
    ingresses:
      - paths: [/]
        service: secure
        annotations: &verified {backend-protocol: HTTPS, proxy-ssl-secret: <namespace>/ca, proxy-ssl-verify: "on", proxy-ssl-name: backend.test}
      - {paths: [/wrong], service: secure, annotations: {<<: *verified, proxy-ssl-secret: <namespace>/wrong}}
    reload: true
    requests:
      - {expect: {backend: secure, saw: {headers: {mock-client: null}}}}
      - {path: /wrong, expect: {status: {502: [0, 1], 503: [0, 1]}, backend: none}}

  - name: harmless-directives
    ingresses:
      - {annotations: {configuration-snippet: "open_file_cache_valid 30s; open_file_cache_min_uses 2; auth_basic off;"}}
      - {host: off.<host>, annotations: {server-snippet: ssl_verify_client off;}}
    forbidden_findings: [RouteClosed]
    nginx: location / { open_file_cache_valid 30s; open_file_cache_min_uses 2; auth_basic off; proxy_pass http://app; }
    nginx_servers: {off.<host>: "ssl_verify_client off; location / { proxy_pass http://app; }"}
    requests: [{expect: {backend: app}}, {host: off.<host>, expect: {backend: app}}]

  - name: restricting-directives-still-close
    ingresses:
      - {host: on.<host>, annotations: {server-snippet: ssl_verify_client on;}}
      - {host: realm.<host>, annotations: {configuration-snippet: "auth_basic office; auth_basic_user_file off;"}}
    findings: [UntranslatedSnippet, RouteClosed]
    requests: [{host: on.<host>, expect: 403}, {host: realm.<host>, expect: 403}]

  - name: rewrite-over-http2
    annotations: {rewrite-target: /$2}
    paths: ["/app(/|$)(.*)"]
    path_type: ImplementationSpecific
    nginx: location ~* "^/app(/|$)(.*)" { rewrite "(?i)/app(/|$)(.*)" /$2 break; proxy_pass http://app; }
    requests:
      - {path: /app/a?b, scheme: https, http2: true, expect: {saw: {path: /a?b}}}
      - {path: /app/é, http2: true, expect: {saw: {path: /%C3%A9}}}

  - name: auth-secret-without-a-type
    annotations: {auth-secret: users}
    secrets: {users: {auth: "alice:<apr1>"}}
    nginx: location / { proxy_pass http://app; }
    requests:
      - {differs: haptic keeps the password., expect: 401}
      - {user: "alice:secret", expect: 200}

  - name: large-error-page
    annotations: {custom-http-errors: 404, default-backend: errors}
    nginx: |
      location @errors { rewrite (.*) / break; proxy_pass http://errors; }
      location / { proxy_intercept_errors on; error_page 404 = @errors; proxy_pass http://app; }
    compare: {response: [x-served-by]}
    requests:
      - headers: {Mock-Status: 404, Errors-Mock-Status: 404, Errors-Mock-Size: 60000}
        differs: A page must fit into one buffer.
        expect: {status: 404, body: app}

  - name: error-page-for-the-proxy
    annotations: {custom-http-errors: "502,503", default-backend: errors, proxy-next-upstream-tries: 1}
    service: dead
    nginx: |
      location @errors { rewrite (.*) / break; proxy_pass http://errors; }
      location / { proxy_intercept_errors on; error_page 502 503 = @errors; proxy_pass http://<dead>; }
    requests:
      - {http2: false, differs: Only a backend's response gets a custom page., expect: {status: 503, backend: none}}
