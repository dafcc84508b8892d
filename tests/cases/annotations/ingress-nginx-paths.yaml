# Paths, hosts, rewrites and redirects.
prefix: nginx.ingress.kubernetes.io/
cases:
  - name: path-types
    paths:
      - {path: /exact, path_type: Exact}
      - {path: /prefix, path_type: Prefix}
      - {path: /begin, path_type: ImplementationSpecific}
      - {path: /begin/longer, path_type: ImplementationSpecific, service: other}
      - {path: /prefix/begin, path_type: ImplementationSpecific, service: other}
      - {path: /begin/prefix, path_type: Prefix, service: other}
    nginx: |
      location = /exact { proxy_pass http://app; }
      location = /prefix { proxy_pass http://app; }
      location /prefix/ { proxy_pass http://app; }
      location /begin { proxy_pass http://app; }
      location /begin/longer { proxy_pass http://other; }
      location /prefix/begin { proxy_pass http://other; }
      location = /begin/prefix { proxy_pass http://other; }
      location /begin/prefix/ { proxy_pass http://other; }
      location / { return 404; }
    requests:
      - {path: /beginner, scheme: both, expect: {backend: app}}
      - path: [/exact, /exact/, /exactly, /EXACT, /exact?a=b, /prefix, /prefix/, /prefix/a, /prefixes, /begin, /begin/a, /BEGIN, /begi,
          /begin/longer, /begin/longerx, /prefix/beginner, /begin/prefix/a, /begin/prefixes, /]
      - {path: [//exact, /%65xact, /begin//longer, /./prefix]}
      - path: /a/../exact
        differs: An operator's own rules have tested only the normalised path.
        general: dot-segments
        expect: {backend: app, saw: {path: /exact}}
      - path: /prefix/../begin/longer
        differs: An operator's own rules have tested only the normalised path.
        general: dot-segments
        expect: {backend: other, saw: {path: /begin/longer}}

  - name: regex
    annotations: {use-regex: true}
    path_type: ImplementationSpecific
    paths:
      - "/api/v[0-9]+/"
      - {path: "/api/v[0-9]+/admin(/|$)", service: other}
      - "/files/.*\\.(png|jpe?g)$"
      - {path: "/id/\\d{2,3}$", path_type: Prefix}
      - {path: /plain, path_type: Exact, service: other}
      - "/shop/(?!internal).+"
    nginx: |
      location ~* "^/files/.*\.(png|jpe?g)$" { proxy_pass http://app; }
      location ~* "^/api/v[0-9]+/admin(/|$)" { proxy_pass http://other; }
      location ~* "^/shop/(?!internal).+" { proxy_pass http://app; }
      location ~* "^/api/v[0-9]+/" { proxy_pass http://app; }
      location ~* "^/id/\d{2,3}$" { proxy_pass http://app; }
      location ~* "^/plain" { proxy_pass http://other; }
      location ~* "^/" { return 404; }
    requests:
      - {path: /API/v2/Admin, scheme: both, expect: {backend: other}}
      - path: [/api/v1/, /api/v12/a?b=c, /api/vx/, /x/api/v1/, /api/v1/admin/, /api/v1/administrator, /files/a/b.PNG, /files/a.png?b=c,
          /files/a.pngx, /files/apng, /id/1, /id/12, /id/1234, /plain, /PLAINer, /shop/a, /shop/internal, /shop/INTERNAL/a, /]
      - {path: [/api//v1//admin, /api/v1/%61dmin, /shop/%69nternal, /shop/a/../internal, /files/a%2Epng]}
      - path: [//api//v1//admin, /api/v1/a/../admin]
        differs: An operator's own rules have tested only the normalised path.
        general: dot-segments
        expect: {backend: other, saw: {path: /api/v1/admin}}

  - name: regex-isolation
    annotations: {use-regex: true}
    paths: ["/a|.*", /b.*]
    service: other
    ingresses:
      - {namespace: <other_namespace>, paths: [{path: /base, path_type: Exact}, /beta/prefix]}
      - {namespace: <other_namespace>, host: x.<host>}
      - {namespace: <other_namespace>, host: y.<host>, paths: [/only]}
    requests:
      - {path: [/base, /beta/prefix/a], scheme: both, expect: {backend: app}}
      - {path: [/BASE, /basement, /beta/prefixes], expect: {backend: other}}
      - {host: x.<host>, path: [/a, /b], expect: {backend: app}}
      - {host: y.<host>, path: [/a, /b, /c], expect: 404}

  - name: regex-beside-root
    annotations: {use-regex: true}
    paths: ["/v[0-9]"]
    service: other
    ingresses: [{paths: [/]}, {host: "*.<host>", paths: ["/w[0-9]"], service: other, annotations: {use-regex: true}}]
    requests:
      - {path: /v1/a, scheme: both, expect: {backend: other}}
      - {path: /v1, host: "<host>:8080", expect: {backend: other}}
      - {path: /vx, expect: {backend: app}}
      - {path: /w1, host: a.<host>, expect: {backend: other}}
      - {path: /v1, host: a.<host>, expect: 404}

  - name: backtracking
    annotations: {use-regex: true}
    paths: ["/(?=x)(x+x+)+y"]
    service: other
    ingresses:
      - {namespace: <other_namespace>, paths: [/xx], path_type: ImplementationSpecific}
    requests:
      - {path: /XXy, expect: {backend: other}}
      - {path: /xx<x100>-y, expect: {backend: app}}
      - {path: /XX<x100>-y, expect: {status: 500, backend: none, milliseconds: [0, 3000]}}

  - name: regex-beside-protected-path
    annotations: {use-regex: true}
    paths: ["/(admin|shop)/[a-z]+/.*"]
    ingresses:
      - {paths: [/admin], namespace: <other_namespace>, service: other, annotations: {allowlist-source-range: <net>.7}}
      - {paths: ["/shop/private/[0-9]+/.*$"], annotations: {use-regex: true, allowlist-source-range: <net>.7}}
    requests:
      - {path: /shop/public/1/a, expect: {backend: app}}
      - path: [/admin/a/b, /admin%2Fa/b, /shop/private/1/a, /SHOP/Private/1/a, /shop/private%2F1/a, /shop/%70rivate/1/a, /shop/a/..%2Fprivate/1/a]
        scheme: both
        expect: 403

  - name: bad-regex
    annotations: {use-regex: true}
    paths: ["/open(", /good]
    ingresses: [{paths: [/neighbour], service: other}, {host: literal.<host>, paths: [/literal.], annotations: {use-regex: maybe}}]
    findings: [InvalidValue /open(, InvalidValue use-regex ... maybe]
    requests:
      - {path: /good, expect: {backend: app}}
      - {host: literal.<host>, path: /literal., expect: {backend: app}}
      - {path: /neighbour, expect: {backend: other}}
      - {path: /open, expect: 404}
      - {host: literal.<host>, path: /literalx, expect: 404}

  - name: rewrite-groups
    annotations: {rewrite-target: /$2, x-forwarded-prefix: /app}
    paths: ["/app(/|$)(.*)"]
    path_type: ImplementationSpecific
    ingresses: [{paths: [/], service: other, annotations: {x-forwarded-prefix: /unused}}]
    nginx: |
      location ~* "^/app(/|$)(.*)" {
        <proxy_headers>
        rewrite "(?i)/app(/|$)(.*)" /$2 break;
        proxy_set_header X-Forwarded-Prefix "/app";
        proxy_pass http://app;
      }
      location ~* "^/" { proxy_pass http://other; }
    compare: {backend: [x-forwarded-prefix, host]}
    requests:
      - {path: /app/a/b?c=d, scheme: both, expect: {saw: {path: /a/b?c=d, headers: {x-forwarded-prefix: /app}}}}
      - {path: /app, headers: {X-Forwarded-Prefix: /forged}}
      - path: [/app/, /APP/Case, /apple, /app/a/, "/app?x=1&y=%2F", /app//a, //app/a, /app/a/../b, /x/../app/a, /%61pp/%61, /app/a%20b,
          /app/a%25b, /app/%C3%A4, /app/a%3Fb, /app/a%23b, /app/a+b, /app/a%2Fb, /app/a%252Fb, /app/$1, /app/a;b=c]

  - name: rewrite-forms
    path_type: ImplementationSpecific
    annotations: {rewrite-target: /}
    paths: [/whole]
    ingresses:
      - {paths: ["/swap/([^/]+)/([^/]+)"], annotations: {rewrite-target: /x$2/$1$3}}
      - {paths: ["/query/(.*)"], annotations: {rewrite-target: /search?q=$1}}
      - {paths: ["/drop/(.*)"], annotations: {rewrite-target: /$1?}}
      - {paths: ["/away/(.*)"], annotations: {rewrite-target: https://new.test/$1}}
      - {paths: ["/host/(.*)"], annotations: {rewrite-target: /$host/$1}}
      - {paths: ["/bare(/.*)"], annotations: {rewrite-target: $1}}
      - {paths: [/same], annotations: {rewrite-target: /same}}
    nginx: |
      location ~* "^/swap/([^/]+)/([^/]+)" { rewrite "(?i)/swap/([^/]+)/([^/]+)" /x$2/$1$3 break; proxy_pass http://app; }
      location ~* "^/query/(.*)" { rewrite "(?i)/query/(.*)" /search?q=$1 break; proxy_pass http://app; }
      location ~* "^/drop/(.*)" { rewrite "(?i)/drop/(.*)" /$1? break; proxy_pass http://app; }
      location ~* "^/away/(.*)" { rewrite "(?i)/away/(.*)" https://new.test/$1 break; proxy_pass http://app; }
      location ~* "^/host/(.*)" { rewrite "(?i)/host/(.*)" /$host/$1 break; proxy_pass http://app; }
      location ~* "^/bare(/.*)" { rewrite "(?i)/bare(/.*)" $1 break; proxy_pass http://app; }
      location ~* "^/whole" { rewrite "(?i)/whole" / break; proxy_pass http://app; }
      location ~* "^/same/" { rewrite "(?i)/same/" /same break; proxy_pass http://app; }
      location ~* "^/same" { proxy_pass http://app; }
      location ~* "^/" { return 404; }
    requests:
      - {path: /whole/a?b=c, expect: {saw: {path: /?b=c}}}
      - {path: /away/a?b=c, scheme: both, expect: {status: 302, headers: {location: https://new.test/a?b=c}}}
      - path: [/WHOLEsale, /swap/a/b/c, /swap/a, /query/a, /query/a?b=c, /query/a%20b, /query/a%26admin=1, /drop/a?b=c, /away/, /away/a%20b,
          /host/a, /bare/a, /same/a]

  - name: rewrite-injection
    ingresses:
      - {paths: ["/in/([^/]*)"], annotations: {rewrite-target: /public/$1}}
      - {paths: ["/away/([^/]*)"], annotations: {rewrite-target: https://new.test/$1}}
      - {paths: ["/all/(.*)"], annotations: {rewrite-target: /public/$1}}
      - {paths: [/bad], annotations: {rewrite-target: "/a\nhttp-request deny"}}
    findings: [InvalidValue rewrite-target]
    requests:
      - {path: "/away/a%0D%0AX-Injected:%201", expect: {status: 302, headers: {x-injected: null}}}
      - {path: "/in/a%20HTTP%0D%0AX-Injected:%201", expect: {saw: {path: ~^/public/a%20HTTP, headers: {x-injected: null}}}}
      # Decoding a group must not produce a dot segment that leaves the target's directory.
      - {path: /all/..%2Fsecret, expect: {status: {200: [0, 1], 400: [0, 1], 404: [0, 1]}, saw: {count: [0, 1], path: "!~/\\.\\./|^/secret"}}}
      - {path: /bad, expect: {saw: {path: /bad}}}

  - name: aliases
    annotations: {server-alias: "a.<host>, b.<host>,*.wild.<host>", upstream-vhost: inner.test}
    ingresses:
      - {host: b.<host>, service: other, age: 1}
      - {host: bad.<host>, annotations: {server-alias: "a b/c"}}
    findings: [InvalidValue server-alias]
    requests:
      - {host: a.<host>, scheme: both, expect: {backend: app, saw: {headers: {host: inner.test, x-forwarded-host: a.<host>}}}}
      - {host: x.wild.<host>, expect: {backend: app}}
      - {host: b.<host>, expect: {backend: other, saw: {headers: {host: b.<host>}}}}
      - {host: c.<host>, expect: 404}
      - {host: bad.<host>}

  - name: https-redirect
    tls: true
    ingresses:
      - {paths: [/off], tls: true, annotations: {ssl-redirect: false}}
      - {paths: [/on], tls: true, annotations: {ssl-redirect: "True", preserve-trailing-slash: true}}
      - {paths: [/.well-known/acme-challenge/token], tls: true}
      - {host: plain.<host>, annotations: {ssl-redirect: true}}
      - {host: default.<host>, spec: {tls: [{hosts: [default.<host>]}]}}
      - {host: forced.<host>, annotations: {force-ssl-redirect: true, ssl-redirect: false}}
      - {paths: [/bad], tls: true, annotations: {ssl-redirect: "no"}}
      - {host: declined.<host>, annotations: {force-ssl-redirect: "no"}}
    findings: [InvalidValue ssl-redirect ... true or false]
    requests:
      - {host: declined.<host>, scheme: http}
      - {path: /a?b=c, expect: {status: 308, headers: {location: https://<host>/a?b=c, strict-transport-security: null}, backend: none}}
      - {path: /on/, host: "<host>:8080", expect: {status: 308, headers: {location: https://<host>/on/}}}
      - {path: [/, /bad], scheme: http, headers: {X-Forwarded-Proto: https}, expect: 308}
      - {path: [/, /on], scheme: https, expect: {headers: {strict-transport-security: max-age=31536000; includeSubDomains}}}
      - {path: [/off, /.well-known/acme-challenge/token]}
      - {host: plain.<host>}
      - {host: default.<host>, scheme: http, expect: 308}
      - {host: forced.<host>, expect: {status: 308, headers: {location: https://forced.<host>/}}}
      - {host: forced.<host>, scheme: https}

  - name: mistyped-redirect
    tls: true
    ingresses:
      - {host: mistyped.<host>, annotations: {force-ssl-redirect: "yes"}}
    findings: [InvalidValue ssl-redirect ... true or false]
    requests:
      - {host: mistyped.<host>, scheme: http, expect: 308}

  - name: fixed-redirects
    ingresses:
      - {paths: [/permanent], annotations: {permanent-redirect: https://new.test/page}}
      - {paths: [/308], annotations: {permanent-redirect: https://new.test, permanent-redirect-code: 308}}
      - {paths: [/temporal], annotations: {temporal-redirect: "https://new.test/?a=%20b#c", permanent-redirect: https://old.test/}}
      - {paths: [/307], annotations: {temporal-redirect: https://new.test/, temporal-redirect-code: 307}}
      - {paths: [/keep], annotations: {permanent-redirect: https://new.test$request_uri}}
      - {paths: [/denied], annotations: {permanent-redirect: https://new.test/, allowlist-source-range: <net>.7}}
      - {paths: [/]}
    nginx: |
      location /permanent { return 301 https://new.test/page; }
      location /308 { return 308 https://new.test; }
      location /temporal { return 302 "https://new.test/?a=%20b#c"; }
      location /307 { return 307 https://new.test/; }
      location /keep { return 301 https://new.test$request_uri; }
      location /denied { allow <net>.7; deny all; return 301 https://new.test/; }
      location / { proxy_pass http://app; }
    requests:
      - {path: /permanent/a?b=c, expect: {status: 301, headers: {location: https://new.test/page}, backend: none}}
      - {path: [/permanent, /308/a, /temporal, /307, /keep/a%20b?c=%2F, /denied, /, //permanent, /%70ermanent], scheme: both}
      - {path: /307, body: 10}

  - name: redirect-before-https
    tls: true
    annotations: {permanent-redirect: https://new.test/}
    requests: [{scheme: both, expect: {status: 301, headers: {location: https://new.test/}}}]

  - name: redirect-without-service
    service: missing
    annotations: {permanent-redirect: https://new.test/}
    requests: [{expect: 301}]

  - name: bad-redirects
    ingresses:
      - {paths: [/scheme], annotations: {permanent-redirect: "javascript:alert(1)"}}
      - {paths: [/lines], annotations: {temporal-redirect: "https://new.test/\r\nX-Injected: 1"}}
      - {paths: [/code], annotations: {permanent-redirect: https://new.test/, permanent-redirect-code: 200}}
      - {paths: [/], annotations: {app-root: app}}
    findings:
      - InvalidValue permanent-redirect ... javascript
      - InvalidValue temporal-redirect
      - InvalidValue permanent-redirect-code ... 200
      - InvalidValue app-root
    requests:
      - {path: [/scheme, /lines, /], expect: {backend: app}}
      - {path: /code, expect: 301}

  - name: app-root
    annotations: {app-root: /app}
    nginx: |
      if ($uri = /) { return 302 $scheme://$http_host/app; }
      location / { proxy_pass http://app; }
    requests:
      - {scheme: both, expect: 302}
      - {path: [/?a=b, /app, /other, //, /a/..]}

  - name: app-root-without-root-path
    annotations: {app-root: /app}
    paths: [/app]
    requests:
      - {expect: {status: 302, headers: {location: ~/app$}}}
      - {path: /other, expect: 404}

  - name: www
    annotations: {from-to-www-redirect: true}
    ingresses:
      - {host: www.bare.<host>, annotations: {from-to-www-redirect: true}}
      - {host: taken.<host>, annotations: {from-to-www-redirect: true}}
      - {host: www.taken.<host>, service: other}
    requests:
      - {host: www.<host>, path: /a?b=c, expect: {status: 308, headers: {location: http://<host>/a?b=c}}}
      - {host: www.<host>, scheme: https, path: /a, expect: {status: 308, headers: {location: https://<host>/a}}}
      - {host: bare.<host>, path: /a, expect: {status: 308, headers: {location: http://www.bare.<host>/a}}}
      - {host: www.taken.<host>, expect: {backend: other}}
      - {expect: {backend: app}}
