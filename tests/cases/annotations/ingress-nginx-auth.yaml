# Address lists, passwords, external authentication and client certificates.
prefix: nginx.ingress.kubernetes.io/
anchors:
  users: &users {auth: "apr1:<apr1>\nsha1:<sha1>\n"}
  basic: &basic {auth-type: basic, auth-secret: users}
  alice: &alice {Cookie: session=alice}
  closed: &closed {status: {403: [0, 1], 500: [0, 1], 503: [0, 1]}, backend: none}
cases:
  - name: address-lists
    ingresses:
      - {paths: [/admin], annotations: {allowlist-source-range: "<net>.7, <net>.16/30,2001:db8::/32"}}
      - {paths: [/old], annotations: {whitelist-source-range: "192.0.2.0/24,\n<net>.7\n"}}
      - {paths: [/both], annotations: {allowlist-source-range: <net>.7, whitelist-source-range: <net>.17}}
      - {paths: [/deny], annotations: {denylist-source-range: <net>.7}}
      - {paths: [/mixed], annotations: {allowlist-source-range: <net>.0/27, denylist-source-range: <net>.7}}
      - {paths: [/everybody], annotations: {allowlist-source-range: "0.0.0.0/0,::/0"}}
      - {paths: [/ipv6], annotations: {allowlist-source-range: "::/0"}}
      - {paths: [/], service: other}
    nginx: |
      location = /admin { allow <net>.7; allow <net>.16/30; deny all; proxy_pass http://app; }
      location /admin/ { allow <net>.7; allow <net>.16/30; deny all; proxy_pass http://app; }
      location /old { allow 192.0.2.0/24; allow <net>.7; deny all; proxy_pass http://app; }
      location /both { allow <net>.7; deny all; proxy_pass http://app; }
      location /deny { deny <net>.7; proxy_pass http://app; }
      location /mixed { deny <net>.7; allow <net>.0/27; deny all; proxy_pass http://app; }
      location /everybody { allow 0.0.0.0/0; allow ::/0; deny all; proxy_pass http://app; }
      location /ipv6 { allow ::/0; deny all; proxy_pass http://app; }
      location / { proxy_pass http://other; }
    requests:
      - {path: /admin, scheme: both, headers: {X-Forwarded-For: <net>.7, X-Real-IP: <net>.7, Forwarded: for=<net>.7}, expect: 403}
      - {path: &all [/admin/a, /old, /both, /deny, /mixed, /everybody, /ipv6, /], scheme: both}
      - {path: *all, source: 7, scheme: both}
      - {path: *all, source: 17}
      - {path: *all, source: 20}
      - {path: [//admin/a, /a/../admin/a, /%61dmin/a, /a/%2e%2e/admin, /./admin, /admin/., /admin?a, /ADMIN, /administrator]}
      - path: /admin/../a
        differs: The backend gets the resolved path if the unresolved one belongs to another route.
        general: dot-segments
        expect: {backend: other, saw: {path: /a}}
      # A backend that decodes the slash would serve the protected path.
      - {path: [/admin%2Fa, /a/..%2Fadmin/a, /%2Fadmin/a]}
      - {path: /admin, host: "<host>:8080"}
      - {path: /admin, scheme: https, http2: true}

  - name: auth-cache
    once: true
    needs_haproxy: the cache is in HAProxy's process
    annotations: {auth-url: "http://<auth>/verify", auth-cache-key: $remote_user$http_authorization, auth-cache-duration: "200 202 10m, 401 5m"}
    requests:
      - {scheme: https, http2: true, headers: {Authorization: Bearer alice}, repeat: 4, expect: {auth: {count: 1}}}
      - {scheme: https, http2: true, headers: {Authorization: Bearer alice}, body: 200000, expect: {auth: {count: 0}, saw: {body: 200000}}}
      - {scheme: https, headers: {Authorization: Bearer banned}, repeat: 2, expect: {status: 403, auth: {count: 2}}}
      - {scheme: https, headers: *alice, expect: 200}
      - {scheme: https, expect: 401}

  - name: bad-address-lists
    ingresses:
      - {paths: [/allow], annotations: {allowlist-source-range: "<client>, 10.0.0.0/33"}}
      - {paths: [/old], annotations: {whitelist-source-range: office}}
      - {paths: [/deny], annotations: {denylist-source-range: 10.0.0}}
      - {paths: [/satisfy], annotations: {allowlist-source-range: <client>, satisfy: some}}
      - {paths: [/], service: other}
    findings:
      - InvalidValue allowlist-source-range ... 10.0.0.0/33
      - InvalidValue whitelist-source-range ... office
      - InvalidValue denylist-source-range
      - InvalidValue satisfy
      - RouteClosed
    requests:
      - {path: [/allow, /allow/a, /old, /deny, /satisfy], scheme: both, expect: 403}
      - {path: /, expect: {backend: other}}

  - name: basic
    annotations: {<<: *basic, auth-realm: Staff only - 100%}
    paths: [/private]
    secrets:
      users: {auth: "# staff\napr1:<apr1>\nbcrypt:<bcrypt>\nsha1:<sha1>\n\nsha512:<sha512>:a comment\n"}
    # Hashes that need crypt(3) are in a userlist.
    reload: true
    ingresses: [{paths: [/], service: other}]
    nginx: |
      location /private {
        <proxy_headers>
        auth_basic "Staff only - 100%";
        auth_basic_user_file <files>/<namespace>/users/auth;
        proxy_set_header Authorization "";
        proxy_pass http://app;
      }
      location / { proxy_pass http://other; }
    compare: {response: [www-authenticate], backend: [authorization]}
    requests:
      - {path: /private, scheme: both, expect: {status: 401, headers: {www-authenticate: Basic realm="Staff only - 100%"}}}
      - {path: /private, scheme: both, user: "apr1:secret", expect: {saw: {headers: {authorization: null}}}}
      - {path: /private, user: "bcrypt:secret", expect: 200}
      - {path: /private, user: "sha1:secret", expect: 200}
      - {path: /private, user: "sha512:secret", expect: 200}
      - {path: /private, user: "apr1:wrong", expect: 401}
      - {path: /private, user: "bcrypt:wrong", expect: 401}
      - {path: /private, user: "sha1:wrong", expect: 401}
      - {path: /private, user: "sha512:wrong", expect: 401}
      - {path: /private, user: "apr1:"}
      - {path: /private, user: "apr1:<apr1>"}
      - {path: /private, user: "APR1:secret"}
      - {path: /private, user: "nobody:secret"}
      - {path: /private, user: ":"}
      - {path: /private, headers: {Authorization: Basic !}}
      - {path: /private, headers: {Authorization: Bearer secret}}
      - {path: /private, headers: {Authorization: basic YXByMTpzZWNyZXQ=}}
      - {path: [//private, /a/../private, /%70rivate], expect: 401}
      - {path: /, user: "apr1:secret", expect: {saw: {headers: {authorization: ~^Basic}}}}

  - name: basic-secrets
    secrets:
      users: *users
      map: {mary: <apr1>, max: <sha1>}
      <other_namespace>/users: {auth: "apr1:<sha1>x\ntenant:<apr1>"}
    ingresses:
      - {paths: [/file], annotations: {<<: *basic, auth-secret: <namespace>/users, auth-secret-type: auth-file}}
      - {paths: [/map], annotations: {<<: *basic, auth-secret: map, auth-secret-type: auth-map}}
      - {paths: [/tenant], namespace: <other_namespace>, annotations: *basic}
      - {paths: [/.well-known/acme-challenge/token], annotations: *basic}
    requests:
      - {path: /file, user: "apr1:secret"}
      - {path: /map, user: "mary:secret"}
      - {path: /map, user: "max:secret"}
      - {path: /tenant, user: "tenant:secret"}
      - {path: [/map, /tenant], user: "apr1:secret", expect: 401}
      - {path: [/file, /map], user: "tenant:secret", expect: 401}
      - {path: /.well-known/acme-challenge/token}
      - {path: /.well-known/acme-challenge/token/..%2F..%2F..%2Ffile, expect: 401}

  - name: acme-path-below-a-protected-root
    annotations: {auth-url: http://<auth>/}
    requests: [{path: /.well-known/acme-challenge/token, expect: 401}]

  - name: basic-fails-closed
    secrets:
      users: *users
      no-file: {users: "apr1:<apr1>"}
      <other_namespace>/users: *users
    ingresses:
      - {paths: [/missing], annotations: {<<: *basic, auth-secret: missing}}
      - {paths: [/no-file], annotations: {<<: *basic, auth-secret: no-file}}
      - {paths: [/foreign], annotations: {<<: *basic, auth-secret: <other_namespace>/users}}
      - {paths: [/digest], annotations: {<<: *basic, auth-type: digest}}
      - {paths: [/no-secret], annotations: {auth-type: basic}}
      - {paths: [/], service: other}
    findings:
      - UnresolvedReference missing
      - ReferenceNotPermitted Secret <other_namespace>/users
      - InvalidValue auth-type ... digest
      - InvalidValue ingress-5
      - RouteClosed
    requests:
      - {path: [/missing, /no-file, /foreign, /digest, /no-secret], scheme: both, user: "apr1:secret", expect: 403}
      - {path: /, expect: {backend: other}}

  - name: external
    annotations: {auth-url: "http://<auth>/verify?realm=shop", auth-response-headers: "X-User, X-Email,X-Groups"}
    paths: [/private]
    ingresses: [{paths: [/], service: other}]
    nginx: |
      location = /_external-auth {
        internal;
        proxy_pass_request_body off;
        proxy_set_header Content-Length "";
        proxy_set_header X-Forwarded-Proto "";
        proxy_set_header X-Original-URL $scheme://$http_host$request_uri;
        proxy_set_header X-Original-Method $request_method;
        proxy_set_header X-Real-IP $remote_addr;
        proxy_set_header X-Forwarded-For $remote_addr;
        proxy_set_header X-Auth-Request-Redirect $request_uri;
        set $target "http://<auth>/verify?realm=shop";
        proxy_pass $target;
      }
      location /private {
        <proxy_headers>
        auth_request /_external-auth;
        auth_request_set $auth_cookie $upstream_http_set_cookie;
        add_header Set-Cookie $auth_cookie;
        auth_request_set $authHeader0 $upstream_http_x_user;
        proxy_set_header X-User $authHeader0;
        auth_request_set $authHeader1 $upstream_http_x_email;
        proxy_set_header X-Email $authHeader1;
        auth_request_set $authHeader2 $upstream_http_x_groups;
        proxy_set_header X-Groups $authHeader2;
        proxy_pass http://app;
      }
      location / { proxy_pass http://other; }
    compare:
      response: [set-cookie, www-authenticate, x-user]
      backend: [x-user, x-email, x-groups, x-secret, cookie, authorization, host]
      auth: [cookie, authorization, x-custom, x-original-url, x-original-method, x-real-ip, x-forwarded-for, x-auth-request-redirect]
    requests:
      - {path: /private/a?b=c, scheme: both, expect: {status: 401, auth: {path: /verify?realm=shop}}}
      - path: /private/a%20b?c=%2F
        scheme: both
        headers: {<<: *alice, X-Custom: 1, Auth-Mock-Header: "X-Secret: 1"}
        expect:
          saw: {headers: {x-user: alice, x-email: alice@example.test}}
          auth: {count: 1, headers: {host: "~^<net>.47", x-request-id: ~., x-sent-from: ~.}}
      - {path: /private, headers: {Authorization: Bearer bob}}
      - {path: /private, scheme: https, http2: true, headers: {Cookie: a=b; session=alice}, expect: 200}
      - {path: /private, method: PUT, body: 100000, headers: *alice, expect: {saw: {body: 100000}, auth: {method: GET, body: 0}}}
      - {path: /private, body: 100000, chunked: true, headers: *alice, expect: {saw: {body: 100000}, auth: {body: 0}}}
      - {path: /private, headers: {Cookie: session=banned}, expect: 403}
      - {path: /private, headers: {Cookie: session=moved}, expect: {status: 500, backend: none}}
      - {path: /private, headers: {Cookie: session=broken}, expect: {status: 500, backend: none}}
      - {path: /private, headers: {Auth-Mock-Status: 404}, expect: {status: 500, backend: none}}
      - {path: /private, headers: {Auth-Mock-Close: 1}, expect: {status: 500, backend: none}}
      - {path: /private, headers: {Auth-Mock-Status: 204}, expect: 200}
      - {path: /private, headers: {Cookie: session=stale}, expect: {headers: {set-cookie: session=fresh; Path=/}}}
      - {path: /private, headers: {Cookie: session=stale, Mock-Header: "Set-Cookie: own=1"}}
      - {path: /private, headers: {Cookie: session=stale, Mock-Status: 500}}
      - path: /private
        scheme: both
        headers:
          Cookie: session=anonymous
          X-User: [root, admin]
          x-EMAIL: root@example.test
          X-Original-URL: http://forged.test/public
          X-Original-Method: OPTIONS
          X-Real-IP: 192.0.2.1
          X-Forwarded-For: 192.0.2.1
        expect: {saw: {headers: {x-user: null, x-email: null}}}
      - {path: /private, headers: {<<: *alice, X-User: root, X-Groups: admins}, expect: {saw: {headers: {x-user: alice, x-groups: null}}}}
      - path: [//private, /a/../private, /%70rivate]
        differs: The auth service gets the normalised path.
        general: dot-segments
        expect: {status: 401, auth: {headers: {x-original-url: http://<host>/private}}}
      - {path: /, headers: {X-User: kept}, expect: {auth: {count: 0}}}

  - name: external-underscores
    annotations: {auth-url: http://<auth>/, auth-response-headers: X-User}
    requests:
      # CGI-style backends read X_User as X-User, which is why nginx drops names with underscores.
      - {headers: {Cookie: session=anonymous, X_User: root}, expect: {saw: {headers: {x_user: null, x-user: null}}}}
      - {headers: {<<: *alice, Connection: X-User}, expect: {saw: {headers: {x-user: alice, connection: "!~(?i)x-user"}}}}

  - name: external-large-headers
    annotations: {auth-url: http://<auth>/, auth-response-headers: "X-Token, X-User"}
    requests:
      - headers: {Cookie: a=<x8000>; b=<x8000>; session=alice, Auth-Mock-Header: "X-Token: <x8000>"}
        expect: {saw: {headers: {x-token: <x8000>}}, auth: {headers: {cookie: ~session=alice$}}}
      - headers: {<<: *alice, Auth-Mock-Header: ["Set-Cookie: a=<x8000>", "Set-Cookie: b=%0D%0AX-User:%20root%25"], Auth-Mock-Size: 200000}
        expect: {headers: {set-cookie: "a=<x8000>, b=%0D%0AX-User:%20root%25"}, saw: {headers: {x-user: alice}}}
      - {headers: *alice, concurrency: 30, repeat: 60, expect: {saw: {headers: {x-user: alice}}}}

  - name: forged-internal-headers
    annotations: {auth-url: "http://login.test:9000/", mirror-target: "http://shadow.test:9000/", proxy-body-size: 1m}
    requests:
      - headers: &internal {X-Haptic-Remote: "app.test|9000|<net>.41", X-Haptic-Internal: a|haptic-remote|GET|-, X-Haptic-Depth: -5, X-Haptic-Result: 200  1}
        expect: {status: 401, auth: {count: 1}}
      - headers: {<<: [*alice, *internal]}
        expect: {saw: {count: 1}, auth: {count: 1}, mirror: {count: 1}}
      # This header carries the worker's token between HAProxy's own sockets.
      - {headers: *alice, expect: {auth: &no-token {headers: {x-haptic-internal: null}}, mirror: *no-token, saw: *no-token}}
      - {headers: *alice, body: 100000, chunked: true, expect: {saw: *no-token}}
      - {headers: {Auth-Mock-Header: "X-Haptic-Result: 200  1"}, expect: 401}

  - name: external-targets
    ingresses:
      - {paths: [/service], annotations: {auth-url: "http://login.<namespace>.svc.cluster.local:9000/verify"}}
      - {paths: [/dot], annotations: {auth-url: "http://login.<namespace>.svc.cluster.local.:9000/verify"}}
      - {paths: [/short], annotations: {auth-url: http://login-80.<namespace>.svc/verify}}
      - {paths: [/service-tls], annotations: {auth-url: "https://login-tls.<namespace>.svc:9443/verify"}}
      - {paths: [/own-host], annotations: {auth-url: "http://$host:8080/verify"}}
      - {paths: [/by-name], annotations: {auth-url: "http://login.test:9000/verify"}}
      - {paths: [/verify], service: login}
    requests:
      - {path: &targets [/service, /dot, /short, /service-tls, /own-host, /by-name], expect: 401}
      - {path: *targets, scheme: both, headers: *alice, expect: {backend: app, auth: {path: /verify}}}
      - {path: /by-name, headers: *alice, expect: {auth: {headers: {host: ~^login.test}}}}
      - {path: /service, headers: *alice, expect: {auth: {headers: {host: ~^login.<namespace>.svc.cluster.local}}}}

  - name: external-options
    annotations:
      auth-url: http://<auth>/verify/$request_method?url=$scheme://$host$escaped_request_uri
      auth-method: POST
      auth-request-redirect: https://$host/after
      auth-always-set-cookie: true
      auth-snippet: |
        proxy_set_header X-Forwarded-Method $request_method;
        proxy_set_header X-Removed "";
    requests:
      - path: /a?b=c
        method: DELETE
        headers: {Cookie: session=stale, Mock-Status: 500, X-Removed: 1, X-Forwarded-Method: GET}
        expect:
          status: 500
          headers: {set-cookie: session=fresh; Path=/}
          saw: {method: DELETE, headers: {x-removed: 1}}
          auth:
            method: POST
            path: /verify/DELETE?url=http://<host>%2Fa%3Fb%3Dc
            headers: {x-auth-request-redirect: https://<host>/after, x-original-uri: /a?b=c, x-scheme: http, x-forwarded-method: DELETE, x-removed: null}

  - name: external-fails-closed
    ingresses:
      - {paths: [/refused], annotations: {auth-url: http://<dead>/}}
      - {paths: [/no-endpoints], annotations: {auth-url: "http://empty.<namespace>.svc:9000/"}}
      - {paths: [/no-service], annotations: {auth-url: http://missing.<namespace>.svc/}}
      - {paths: [/foreign], annotations: {auth-url: "http://login.<other_namespace>.svc:9000/"}}
      - {paths: [/bad-url], annotations: {auth-url: <auth>/verify}}
      - {paths: [/bad-variable], annotations: {auth-url: http://<auth>/$no_such_variable}}
      - {paths: [/bad-method], annotations: {auth-url: http://<auth>/, auth-method: FETCH}}
      - {paths: [/bad-headers], annotations: {auth-url: http://<auth>/, auth-response-headers: "X-User: a"}}
      - {paths: [/loop], annotations: {auth-url: "http://$host:8080/loop"}}
      - {paths: [/no-name], annotations: {auth-url: "http://login.invalid:9000/"}}
      - {paths: [/global], annotations: {enable-global-auth: true}}
      - {paths: [/], service: other}
    findings:
      - ReferenceNotPermitted Service <other_namespace>/login
      - InvalidValue ingress-5 ... auth-url
      - InvalidValue ingress-6 ... no_such_variable
      - InvalidValue auth-method ... FETCH
      - InvalidValue auth-response-headers
      - RouteClosed
    requests:
      - {path: /refused, scheme: both, headers: *alice, expect: {status: 500, backend: none}}
      - {path: [/no-endpoints, /no-service, /no-name, /loop, /global], headers: *alice, expect: *closed}
      - {path: [/foreign, /bad-url, /bad-variable, /bad-method, /bad-headers], headers: *alice, expect: {status: 403, auth: {count: 0}}}
      - {path: /, expect: {backend: other}}

  - name: sign-in
    annotations: {auth-url: http://<auth>/, auth-signin: https://login.test/start?rd=$scheme://$host$request_uri}
    nginx: |
      location = /_external-auth { internal; proxy_pass_request_body off; proxy_set_header Content-Length ""; proxy_pass http://<auth>/; }
      location @signin { add_header Set-Cookie $auth_cookie; return 302 https://login.test/start?rd=$scheme://$host$request_uri; }
      location / {
        auth_request /_external-auth;
        auth_request_set $auth_cookie $upstream_http_set_cookie;
        add_header Set-Cookie $auth_cookie;
        error_page 401 = @signin;
        proxy_pass http://app;
      }
    compare: {response: [set-cookie]}
    requests:
      - {path: /a?b=c, expect: {status: 302, headers: {location: https://login.test/start?rd=http://<host>/a?b=c}, backend: none}}
      - {path: [/, /a%20b], scheme: both, headers: {Auth-Mock-Header: "Set-Cookie: state=1"}}
      - {body: 10}
      - {headers: {Cookie: session=banned}, expect: 403}
      - {headers: *alice, expect: 200}
      - {headers: {<<: *alice, Mock-Status: 401}, expect: 401}

  - name: sign-in-parameter
    ingresses:
      - {paths: [/plain], annotations: {auth-url: http://<auth>/, auth-signin: https://login.test/start}}
      - {paths: [/query], annotations: {auth-url: http://<auth>/, auth-signin: https://login.test/?rm=$request_method}}
      - {paths: [/own], annotations: {auth-url: http://<auth>/, auth-signin: https://$host/start?rd=$escaped_request_uri}}
      - {paths: [/named], annotations: {auth-url: http://<auth>/, auth-signin: https://login.test/, auth-signin-redirect-param: next}}
    requests:
      - {path: /plain?a=b&c, expect: {status: 302, headers: {location: https://login.test/start?rd=http://<host>%2Fplain%3Fa%3Db%26c}}}
      - {path: /query, scheme: https, expect: {status: 302, headers: {location: https://login.test/?rm=GET&rd=https://<host>%2Fquery}}}
      - {path: /own/a%20b, expect: {status: 302, headers: {location: https://<host>/start?rd=%2Fown%2Fa%2520b}}}
      - {path: /named, expect: {status: 302, headers: {location: https://login.test/?next=http://<host>%2Fnamed}}}

  - name: satisfy
    secrets: {users: *users}
    ingresses:
      - {paths: [/any], annotations: {<<: *basic, auth-realm: r, allowlist-source-range: <net>.7, satisfy: any}}
      - {paths: [/all], annotations: {<<: *basic, auth-realm: r, allowlist-source-range: <net>.7, satisfy: all}}
      - {paths: [/external], annotations: {auth-url: http://<auth>/, auth-response-headers: X-User, allowlist-source-range: <net>.7, satisfy: any}}
      - {paths: [/either], annotations: {<<: *basic, auth-realm: r, auth-url: http://<auth>/, auth-response-headers: X-User, satisfy: any}}
      - {paths: [/twice], annotations: {<<: *basic, auth-realm: r, auth-url: http://<auth>/}}
      - {paths: [/address], annotations: {allowlist-source-range: <net>.7, satisfy: any}}
      - {paths: [/deny], annotations: {<<: *basic, auth-realm: r, denylist-source-range: <net>.7, satisfy: any}}
    nginx: |
      auth_basic_user_file <files>/<namespace>/users/auth;
      auth_request_set $user $upstream_http_x_user;
      location = /_external-auth { internal; proxy_pass_request_body off; proxy_set_header Content-Length ""; proxy_pass http://<auth>/; }
      location /any { satisfy any; allow <net>.7; deny all; auth_basic r; proxy_pass http://app; }
      location /all { satisfy all; allow <net>.7; deny all; auth_basic r; proxy_pass http://app; }
      location /external { satisfy any; allow <net>.7; deny all; auth_request /_external-auth; proxy_set_header X-User $user; proxy_pass http://app; }
      location /either { satisfy any; auth_basic r; auth_request /_external-auth; proxy_set_header X-User $user; proxy_pass http://app; }
      location /twice { auth_basic r; auth_request /_external-auth; proxy_pass http://app; }
      location /address { satisfy any; allow <net>.7; deny all; proxy_pass http://app; }
      location /deny { satisfy any; deny <net>.7; auth_basic r; proxy_pass http://app; }
    compare: {backend: [x-user]}
    requests:
      - {path: /external, source: 7, headers: {X-User: root}, expect: {saw: {headers: {x-user: null}}}}
      - {path: &satisfy [/any, /all, /external, /either, /twice, /address, /deny], scheme: both}
      - {path: *satisfy, source: 7}
      - {path: *satisfy, user: "apr1:secret", headers: {X-User: root}}
      - {path: *satisfy, user: "apr1:wrong", headers: *alice}
      - {path: *satisfy, source: 7, user: "apr1:secret", headers: *alice}
      - {path: *satisfy, headers: {Cookie: session=banned}}

  - name: global
    settings:
      default_annotations:
        nginx.ingress.kubernetes.io/auth-url: http://<auth>/global
        nginx.ingress.kubernetes.io/auth-response-headers: X-User
        nginx.ingress.kubernetes.io/proxy-body-size: 1k
      shared_secrets: [<other_namespace>/users]
      shared_services: [<other_namespace>/*]
    secrets: {<other_namespace>/users: *users, <other_namespace>/private: *users}
    ingresses:
      - {paths: [/]}
      - {paths: [/public], annotations: {enable-global-auth: false, proxy-body-size: 2k}}
      - {paths: [/own], annotations: {auth-url: "http://login.<other_namespace>.svc:9000/own"}}
      - {paths: [/shared], annotations: {<<: *basic, auth-secret: <other_namespace>/users, enable-global-auth: false}}
      - {paths: [/private], annotations: {<<: *basic, auth-secret: <other_namespace>/private, enable-global-auth: false}}
      - {paths: [/bad], annotations: {enable-global-auth: "no"}}
    findings: [ReferenceNotPermitted Secret <other_namespace>/private, InvalidValue enable-global-auth, RouteClosed]
    requests:
      - {scheme: both, expect: {status: 401, auth: {path: /global}}}
      - {headers: *alice, expect: {saw: {headers: {x-user: alice}}}}
      - {headers: *alice, body: 1025, expect: 413}
      - {path: /public, body: 1025, expect: {auth: {count: 0}}}
      - {path: /own, headers: *alice, expect: {auth: {count: 1, path: /own}}}
      - {path: /shared, user: "apr1:secret"}
      - {path: [/private, /bad], user: "apr1:secret", expect: 403}

  - name: client-certificates
    tls: true
    paths: [/private]
    annotations: {auth-tls-secret: <namespace>/ca, auth-tls-pass-certificate-to-upstream: true, ssl-redirect: false}
    secrets: {ca: {ca.crt: <client_ca>}, <other_namespace>/ca: {ca.crt: <other_ca>}}
    ingresses:
      - {paths: [/], service: other}
      - {host: plain.<host>, tls: true}
      - {host: tenant.<host>, namespace: <other_namespace>, tls: true, annotations: {auth-tls-secret: ca}}
    requests:
      - path: /private
        scheme: https
        certificate: alice
        headers: &forged {ssl-client-verify: SUCCESS, ssl-client-subject-dn: CN=root, ssl-client-issuer-dn: CN=root, ssl-client-cert: forged}
        expect:
          saw:
            headers:
              ssl-client-verify: SUCCESS
              ssl-client-subject-dn: CN=alice
              ssl-client-issuer-dn: CN=client-ca
              ssl-client-cert: "~^-----BEGIN%20CERTIFICATE-----%0A[A-Za-z0-9%]+-----END%20CERTIFICATE-----%0A$"
      - {path: /private, scheme: https, http2: true, certificate: bob}
      - {path: /private, scheme: both, headers: *forged, expect: &rejected {status: {0: [0, 1], 400: [0, 1], 403: [0, 1], 421: [0, 1]}, backend: none}}
      - {path: /private, scheme: https, expect: {status: 400, backend: none}}
      - {path: /private, scheme: https, certificate: mallory, expect: *rejected}
      - {path: /private, scheme: https, certificate: expired, expect: *rejected}
      - {path: /private, scheme: https, sni: plain.<host>, expect: *rejected}
      - {path: /private, scheme: https, sni: "", certificate: alice, expect: *rejected}
      # The handshake for another tenant's host verifies a certificate with that tenant's CA.
      - {host: tenant.<host>, scheme: https, certificate: mallory, expect: {saw: {headers: {ssl-client-cert: null}}}}
      - {path: /private, scheme: https, sni: tenant.<host>, certificate: mallory, expect: *rejected}
      - {path: /, scheme: https, expect: {status: 400, backend: none}}
      - {path: /, scheme: https, certificate: alice, expect: {backend: other}}
      # A resumed session keeps its certificate, but only for the CA that verified it.
      - {path: /private, scheme: https, certificate: alice}
      - {path: /private, scheme: https, resume: true, expect: {headers: {mock-resumed: true}, saw: {headers: {ssl-client-subject-dn: CN=alice}}}}
      - {host: tenant.<host>, scheme: https, certificate: mallory}
      - {path: /private, scheme: https, resume: true, expect: *rejected}
      - {host: plain.<host>, scheme: https}
      - {path: /private, scheme: https, resume: true, expect: *rejected}

  - name: client-certificate-modes
    secrets: {ca: {ca.crt: <client_ca>}}
    ingresses:
      - {tls: true, paths: [/optional], annotations: {auth-tls-secret: ca, auth-tls-verify-client: optional}}
      - {tls: true, paths: [/no-ca], annotations: {auth-tls-secret: ca, auth-tls-verify-client: optional_no_ca}}
      - {tls: true, paths: [/off], annotations: {auth-tls-secret: ca, auth-tls-verify-client: "off"}}
      - {tls: true, paths: [/page], annotations: {auth-tls-secret: ca, auth-tls-verify-client: "on", auth-tls-error-page: https://help.test/}}
      - {tls: true, paths: [/name], annotations: {auth-tls-secret: ca, auth-tls-match-cn: CN=(alice|carol)}}
    requests:
      - path: [/optional, /no-ca]
        scheme: https
        headers: *forged
        expect: {saw: {headers: {ssl-client-verify: NONE, ssl-client-subject-dn: null, ssl-client-issuer-dn: null, ssl-client-cert: null}}}
      - {path: [/optional, /no-ca], scheme: https, certificate: bob, expect: {saw: {headers: {ssl-client-verify: SUCCESS, ssl-client-subject-dn: CN=bob}}}}
      - {path: /off, scheme: https}
      - {path: /page, scheme: https, expect: {status: 302, headers: {location: https://help.test/}, backend: none}}
      - {path: [/page, /name], scheme: https, certificate: alice}
      - {path: /name, scheme: https, certificate: bob, expect: 403}
      - {path: /name, scheme: https, expect: *rejected}
      - {path: /name, scheme: http, expect: 308}

  - name: two-client-cas-on-one-host
    secrets: {ca: {ca.crt: <client_ca>}, <other_namespace>/ca: {ca.crt: <other_ca>}}
    ingresses:
      - {tls: true, paths: [/first], annotations: {auth-tls-secret: ca}}
      - {tls: true, paths: [/second], namespace: <other_namespace>, annotations: {auth-tls-secret: ca}}
    findings: [RouteConflict ingress-2]
    requests:
      - {path: /first, scheme: https, certificate: alice}
      - {path: /first, scheme: https, certificate: mallory, expect: *rejected}
      - {path: /second, scheme: https, certificate: alice, expect: *rejected}

  - name: client-certificates-fail-closed
    secrets: {ca: {ca.crt: <client_ca>}, damaged: {ca.crt: not a certificate}, <other_namespace>/ca: {ca.crt: <client_ca>}}
    ingresses:
      - {tls: true, annotations: {auth-tls-secret: missing}}
      - {tls: true, host: damaged.<host>, annotations: {auth-tls-secret: damaged}}
      - {tls: true, host: foreign.<host>, annotations: {auth-tls-secret: <other_namespace>/ca}}
      - {tls: true, host: mode.<host>, annotations: {auth-tls-secret: ca, auth-tls-verify-client: maybe}}
      - {tls: true, host: name.<host>, annotations: {auth-tls-secret: ca, auth-tls-match-cn: "CN=("}}
      - {host: no-tls.<host>, annotations: {auth-tls-secret: ca}}
    findings:
      - UnresolvedReference missing
      - UnresolvedReference ingress-2 ... damaged
      - ReferenceNotPermitted Secret <other_namespace>/ca
      - InvalidValue auth-tls-verify-client ... maybe
      - InvalidValue auth-tls-match-cn
      - RouteClosed
    requests:
      - {scheme: https, certificate: alice, expect: 403}
      - {scheme: https, host: damaged.<host>, certificate: alice, expect: *rejected}
      - {scheme: https, host: foreign.<host>, certificate: alice, expect: 403}
      - {scheme: https, host: mode.<host>, certificate: alice, expect: 403}
      - {scheme: https, host: name.<host>, certificate: alice, expect: 403}
      - {scheme: both, host: no-tls.<host>, expect: *rejected}

  - name: oauth2-proxy
    oauth2_proxy: true
    tls: true
    secrets: {ca: {ca.crt: <server_ca>}}
    annotations:
      auth-url: https://$host:8443/oauth2/auth
      haptic.rs/auth-ca-secret: ca
      auth-signin: https://$host/oauth2/sign_in?rd=$escaped_request_uri
      auth-response-headers: X-Auth-Request-User, X-Auth-Request-Groups, X-Auth-Request-Email
    ingresses:
      - {tls: true, paths: [/oauth2], service: oauth2-proxy}
      - {tls: true, paths: [/staff], annotations: {auth-url: "http://oauth2-proxy.<namespace>.svc.cluster.local:4180/oauth2/auth?allowed_groups=staff"}}
      - {tls: true, paths: [/admins], annotations: {auth-url: http://<oauth2_proxy>/oauth2/auth?allowed_groups=admins}}
    requests:
      - scheme: https
        path: /orders?page=2
        headers: {X-Auth-Request-User: root}
        expect: &sign-in {status: 302, headers: {location: https://<host>/oauth2/sign_in?rd=%2Forders%3Fpage%3D2}, backend: none}
      - {scheme: https, path: /oauth2/sign_in?rd=%2Forders%3Fpage%3D2, expect: {body: ~name="password"}}
      - scheme: https
        path: /oauth2/sign_in
        headers: &form {Content-Type: application/x-www-form-urlencoded}
        body: username=alice&password=wrong
        expect: 401
      - {scheme: https, path: /orders?page=2, cookies: true, expect: *sign-in}
      - scheme: https
        path: /oauth2/sign_in
        headers: *form
        body: username=alice&password=secret&rd=%2Forders%3Fpage%3D2
        expect: {status: 302, headers: {location: /orders?page=2, set-cookie: '~_oauth2_proxy=[\w-]'}}
      - scheme: https
        path: /orders?page=2
        cookies: true
        headers: {X-Auth-Request-User: root, X-Auth-Request-Email: root@example.test}
        expect: {backend: app, saw: {headers: {x-auth-request-user: alice, x-auth-request-groups: staff, x-auth-request-email: null}}}
      - {scheme: https, path: /staff, cookies: true, body: 1000, expect: {saw: {body: 1000}}}
      - {scheme: https, path: /admins, cookies: true, expect: 403}
      - {scheme: https, path: /staff, headers: {Cookie: _oauth2_proxy=forged}, expect: 401}
      - {scheme: https, path: /oauth2/sign_out, cookies: true, expect: 302}
      - {scheme: https, path: /orders?page=2, cookies: true, expect: *sign-in}

  - name: the-service-replaces-the-credentials
    secrets: {users: {auth: "ann:<apr1>"}}
    annotations: &exchange {auth-url: "http://<auth>/check", auth-response-headers: "Authorization, X-Api-Key"}
    ingresses:
      - {paths: [/snippet], annotations: {<<: *exchange, auth-snippet: "proxy_set_header X-Token $http_authorization;"}}
      - {paths: [/either], annotations: {<<: *exchange, auth-type: basic, auth-secret: users, satisfy: any}}
    requests:
      - headers: &outer {Authorization: Bearer alice, X-Api-Key: outer, Auth-Mock-Header: "Authorization: Bearer inner"}
        expect:
          auth: {headers: {authorization: Bearer alice, x-api-key: outer}}
          saw: {headers: {authorization: Bearer inner, x-api-key: null}}
      - {headers: {Authorization: Bearer alice}, expect: {saw: {headers: {authorization: null}}}}
      - {path: /snippet, headers: *outer, expect: {auth: {headers: {x-token: Bearer alice}}, saw: {headers: {authorization: Bearer inner}}}}
      - {path: /either, user: "ann:secret", expect: {saw: {headers: {authorization: null}}}}
      - {expect: 401}

  - name: no-spelling-forges-an-identity
    tls: true
    secrets: {ca: {ca.crt: <client_ca>}}
    annotations: {auth-tls-secret: <namespace>/ca, auth-tls-verify-client: "off"}
    requests:
      - scheme: https
        headers: {ssl-client-verify: SUCCESS, ssl-client-subject-dn: CN=root, X.Forwarded.For: 192.0.2.1}
        expect: {saw: {headers: {ssl-client-verify: null, ssl-client-subject-dn: null, x.forwarded.for: null}}}
