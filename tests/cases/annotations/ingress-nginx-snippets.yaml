# The translation of nginx snippets. Most cases give the same text to a real nginx.
prefix: nginx.ingress.kubernetes.io/
cases:
  - name: headers
    paths: [/app]
    annotations:
      configuration-snippet: |
        add_header X-Frame-Options "SAMEORIGIN";
        add_header X-XSS-Protection "1; mode=block" always;  # a comment
        add_header X-Both snippet;
        more_set_headers "X-Set: $scheme 100%" 'X-Quoted: "a b"';
        more_clear_headers X-Cleared;
        proxy_hide_header X-Hidden;
        proxy_set_header X-Request "$request_method $uri ${arg_a}x $cookie_c $http_x_in";
        proxy_set_header X-Removed "";
        more_set_input_headers "X-Input: $host";
    ingresses: [{paths: [/]}]
    nginx: |
      location /app {
        <proxy_headers>
        add_header X-Frame-Options "SAMEORIGIN";
        add_header X-XSS-Protection "1; mode=block" always;  # a comment
        add_header X-Both snippet;
        more_set_headers "X-Set: $scheme 100%" 'X-Quoted: "a b"';
        more_clear_headers X-Cleared;
        proxy_hide_header X-Hidden;
        proxy_set_header X-Request "$request_method $uri ${arg_a}x $cookie_c $http_x_in";
        proxy_set_header X-Removed "";
        more_set_input_headers "X-Input: $host";
        proxy_pass http://app;
      }
      location / { proxy_pass http://app; }
    compare:
      response: [x-frame-options, x-xss-protection, x-both, x-set, x-quoted, x-cleared, x-hidden]
      backend: [x-request, x-removed, x-input]
    requests:
      - {path: /app, expect: {headers: {x-frame-options: SAMEORIGIN}, saw: {headers: {x-input: <host>}}}}
      - path: [/app/x?a=1, /]
        scheme: both
        headers:
          Cookie: b=1; c=2
          X-In: "%[src] $host"
          X-Removed: 1
          X-Request: forged
          X-Input: forged
          Mock-Header: ["X-Both: backend", "X-Set: backend", "X-Cleared: 1", "X-Hidden: 1"]
      - {path: /app, headers: {Mock-Status: 404}}
      - {path: /app, headers: {Mock-Status: 302}}

  - name: return
    ingresses:
      - {paths: [/redirect], annotations: {configuration-snippet: "return 302 https://new.test$request_uri;"}}
      - {paths: [/relative], annotations: {configuration-snippet: "return 301 /elsewhere;"}}
      - {paths: [/url], annotations: {configuration-snippet: "return https://new.test/;"}}
      - {paths: [/text], annotations: {configuration-snippet: 'default_type text/plain; add_header X-Added 1; return 200 "ok $host\n";'}}
      - {paths: [/gone], annotations: {configuration-snippet: "add_header X-Added 1; return 410;"}}
      - {paths: [/close], annotations: {configuration-snippet: "return 444;"}}
      - {paths: [/denied], annotations: {configuration-snippet: "deny all; return 204;"}}
    nginx: |
      location /redirect { return 302 https://new.test$request_uri; }
      location /relative { return 301 /elsewhere; }
      location /url { return https://new.test/; }
      location /text { default_type text/plain; add_header X-Added 1; return 200 "ok $host\n"; }
      location /gone { add_header X-Added 1; return 410; }
      location /close { return 444; }
      location /denied { deny all; return 204; }
    compare: {response: [x-added]}
    requests:
      - {path: /text, expect: {body: "ok <host>\n", headers: {content-type: text/plain}, backend: none}}
      - {path: [/redirect/a%20b?c=d, /relative, /url, /text, /gone, /close, /denied], scheme: both}

  - name: rewrite
    annotations:
      configuration-snippet: |
        rewrite ^/old/(.*)$ /new/$1 break;
        rewrite ^/moved/(.*) https://new.test/$1 permanent;
        rewrite ^(/docs)$ $1/ redirect;
        rewrite ^/user/(\d+)$ /profile?id=$1 break;
        rewrite ^/clean$ /cleaned? redirect;
        rewrite ^/one$ /two;
        rewrite ^/two$ /three break;
        rewrite ^/again$ /old/a last;
        rewrite ^/loop$ /loop last;
        rewrite "(?i)^/case/([a-z]{2})$" /lang/$1 break;
    nginx: |
      location / {
        rewrite ^/old/(.*)$ /new/$1 break;
        rewrite ^/moved/(.*) https://new.test/$1 permanent;
        rewrite ^(/docs)$ $1/ redirect;
        rewrite ^/user/(\d+)$ /profile?id=$1 break;
        rewrite ^/clean$ /cleaned? redirect;
        rewrite ^/one$ /two;
        rewrite ^/two$ /three break;
        rewrite ^/again$ /old/a last;
        rewrite ^/loop$ /loop last;
        rewrite "(?i)^/case/([a-z]{2})$" /lang/$1 break;
        proxy_pass http://app;
      }
    requests:
      - {path: /old/a?b=c, scheme: both, expect: {saw: {path: /new/a?b=c}}}
      - path: [/OLD/a, //old//a, /x/../old/a, /%6Fld/a%20b, /moved/a?b=c, /docs, /docs?a=b, /docs/, /user/7?a=b, /user/x, /clean?a=b, /one, /two,
          /again, /loop, /CASE/De, /unchanged?a=b]

  - name: conditions
    annotations:
      configuration-snippet: |
        set $flag "";
        if ($request_method = DELETE) { return 405; }
        if ($http_user_agent ~* "bot|crawler") { return 403; }
        if ($arg_to ~ "^([a-z]+)$") { return 302 https://$1.test/; }
        if ($http_x_one) { set $flag "${flag}1"; }
        if ($cookie_two != "") { set $flag "${flag}2"; }
        if ($flag = 12) { return 418; }
        if ($uri !~ ^/(open|added)) { return 401; }
        if ($uri = /added) { more_set_headers "X-Added: $flag."; }
        proxy_set_header X-Flag $flag;
    nginx: |
      location / {
        <proxy_headers>
        set $flag "";
        if ($request_method = DELETE) { return 405; }
        if ($http_user_agent ~* "bot|crawler") { return 403; }
        if ($arg_to ~ "^([a-z]+)$") { return 302 https://$1.test/; }
        if ($http_x_one) { set $flag "${flag}1"; }
        if ($cookie_two != "") { set $flag "${flag}2"; }
        if ($flag = 12) { return 418; }
        if ($uri !~ ^/(open|added)) { return 401; }
        if ($uri = /added) { more_set_headers "X-Added: $flag."; }
        proxy_set_header X-Flag $flag;
        proxy_pass http://app;
      }
    compare: {response: [x-added], backend: [x-flag]}
    requests:
      - {path: /open, method: DELETE, scheme: both, expect: 405}
      - {path: /open, headers: {User-Agent: GoodBOT/1}, expect: 403}
      - {path: [/open, /open?to=abc, /open?to=ABC, /closed, /OPEN, /open/../closed, /added]}
      - {path: [/open, /added], headers: {X-One: 1}}
      - {path: /open, headers: {X-One: 0, Cookie: two=x}}
      - {path: /open, headers: {X-One: 1, Cookie: two=x}, expect: 418}

  - name: server-locations
    annotations:
      server-snippet: |
        location = /robots.txt { return 200 "exact"; }
        location /metrics { deny all; }
        location /metrics/public { return 200 "longer prefix"; }
        location ^~ /static/ { return 200 "priority"; }
        location ~ \.php$ { return 403; }
        location ~* ^/admin(/|$) { allow <net>.7; deny all; proxy_pass http://upstream_balancer; }
        location ~ ^/go/([a-z]+)$ { return 302 /target/$1; }
        location /nested { location ~ \.txt$ { return 200 "inner"; } return 200 "outer"; }
        location /nothing { add_header X-Unused 1; }
    nginx: |
      location = /robots.txt { return 200 "exact"; }
      location /metrics { deny all; }
      location /metrics/public { return 200 "longer prefix"; }
      location ^~ /static/ { return 200 "priority"; }
      location ~ \.php$ { return 403; }
      location ~* ^/admin(/|$) { allow <net>.7; deny all; proxy_pass http://upstream_balancer; }
      location ~ ^/go/([a-z]+)$ { return 302 /target/$1; }
      location /nested { location ~ \.txt$ { return 200 "inner"; } return 200 "outer"; }
      location /nothing { add_header X-Unused 1; }
      location / { proxy_pass http://app; }
    requests:
      - {path: /metrics, scheme: both, expect: 403}
      - path: [/robots.txt, /robots.txt2, /metricsx, /METRICS, /metrics/public, /metrics/public/a.php, /static/a.php, /a.php, /a.PHP, /a.php?b,
          /Admin/a, /administrator, /go/abc, /nested/a.txt, /nested/a, /nested/a.php, /nothing, /]
      - {path: [//metrics, /a/../metrics, /%6Detrics, /a%2Ephp, /static/../a.php, /admin%2Fa, /a/..%2Fmetrics, /%2Fmetrics, /a.php%0A]}
      - {path: [/admin/a, /metrics], source: 7}

  - name: nested-locations
    annotations:
      allowlist-source-range: <net>.0/25
      configuration-snippet: |
        add_header X-Outer 1;
        location /internal { deny all; }
        location ~ \.css$ { add_header X-Inner 1; proxy_pass http://upstream_balancer; }
        location /inherits { proxy_pass http://upstream_balancer; }
    nginx: |
      location / {
        allow <net>.0/25;
        deny all;
        add_header X-Outer 1;
        location /internal { deny all; }
        location ~ \.css$ { add_header X-Inner 1; proxy_pass http://upstream_balancer; }
        location /inherits { proxy_pass http://upstream_balancer; }
        proxy_pass http://app;
      }
    compare: {response: [x-outer, x-inner]}
    requests:
      - {path: /internal, expect: 403}
      - {path: &nested [/, /internal/a, /a.css, /internal/a.css, /inherits], scheme: both}
      - {path: *nested, source: 200}

  - name: server-directives
    annotations:
      server-snippet: |
        deny <net>.7;
        allow <net>.0/25;
        deny all;
        more_set_headers "X-Server: 1";
        set $tenant blue;
        if ($http_x_old) { return 301 https://new.test$request_uri; }
        rewrite ^/legacy/(.*) /$1 permanent;
      configuration-snippet: proxy_set_header X-Tenant $tenant;
    nginx: |
      deny <net>.7;
      allow <net>.0/25;
      deny all;
      more_set_headers "X-Server: 1";
      set $tenant blue;
      if ($http_x_old) { return 301 https://new.test$request_uri; }
      rewrite ^/legacy/(.*) /$1 permanent;
      location / { <proxy_headers> proxy_set_header X-Tenant $tenant; proxy_pass http://app; }
    compare: {response: [x-server], backend: [x-tenant]}
    requests:
      - {scheme: both, expect: {saw: {headers: {x-tenant: blue}}}}
      - {path: [/, /legacy/a?b=c], source: 7}
      - {source: 200, expect: 403}
      - {path: /a, headers: {X-Old: 1}}

  - name: locations-with-annotations
    paths: ["/app(/|$)(.*)"]
    annotations:
      rewrite-target: /$2
      auth-url: http://<auth>/
      configuration-snippet: rewrite ^(/app)$ $1/ redirect;
      server-snippet: |
        location ~* ^/app/actuator { deny all; }
        location = /health { return 200 "up"; }
    nginx: |
      location ~* ^/app/actuator { deny all; }
      location = /health { return 200 "up"; }
      location = /_external-auth { internal; proxy_pass http://<auth>/; }
      location ~* "^/app(/|$)(.*)" {
        auth_request /_external-auth;
        rewrite ^(/app)$ $1/ redirect;
        rewrite "(?i)/app(/|$)(.*)" /$2 break;
        proxy_pass http://app;
      }
      location ~* "^/" { return 404; }
    requests:
      - {path: /app/actuator/env, headers: &alice {Cookie: session=alice}, expect: 403}
      - {path: [/app, /app/a?b=c, /app/Actuator, /app//actuator, /app/%61ctuator, /app%2Factuator, /app/health], headers: *alice}
      - {path: [/app, /app/a]}
      - {path: /health, expect: {body: up}}

  - name: auth-request-set
    annotations:
      auth-url: http://<auth>/
      configuration-snippet: |
        auth_request_set $user $upstream_http_x_user;
        auth_request_set $renewed $upstream_cookie_session;
        proxy_set_header X-Remote-User $user;
        proxy_set_header Authorization "Bearer $user";
        add_header X-Renewed $renewed;
    nginx: |
      location = /_external-auth { internal; proxy_pass_request_body off; proxy_set_header Content-Length ""; proxy_pass http://<auth>/; }
      location / {
        <proxy_headers>
        auth_request /_external-auth;
        auth_request_set $user $upstream_http_x_user;
        auth_request_set $renewed $upstream_cookie_session;
        proxy_set_header X-Remote-User $user;
        proxy_set_header Authorization "Bearer $user";
        add_header X-Renewed $renewed;
        proxy_pass http://app;
      }
    compare: {response: [x-renewed], backend: [x-remote-user, authorization], auth: [authorization, x-remote-user]}
    requests:
      - {scheme: both, headers: {Cookie: session=alice, X-Remote-User: root}, expect: {saw: {headers: {x-remote-user: alice}}}}
      - {headers: {Cookie: session=anonymous, X-Remote-User: root}, expect: {saw: {headers: {x-remote-user: null}}}}
      - {headers: {Cookie: session=stale}, expect: {headers: {x-renewed: fresh}}}
      - {expect: 401}

  - name: isolation
    paths: [/mine]
    annotations:
      server-snippet: |
        more_set_headers "X-Mine: 1";
        location /theirs { return 200 "taken"; }
        location /mine/secret { deny all; }
      configuration-snippet: rewrite ^/mine/jump$ /theirs last;
    ingresses:
      - {paths: [/theirs], namespace: <other_namespace>, service: other, annotations: {allowlist-source-range: <net>.7}}
    requests:
      - {path: /theirs, scheme: both, source: 7, expect: {backend: other, headers: {x-mine: null}}}
      - {path: /mine/secret, scheme: both, expect: 403}
      - {path: /mine/jump, expect: {body: "!~other"}}

  - name: untranslated
    ingresses:
      - paths: [/open]
        annotations:
          configuration-snippet: |
            add_header X-Kept 1;
            access_log off;
            sub_filter a b;
      - {paths: [/lua], annotations: {configuration-snippet: "add_header X-Kept 1;\naccess_by_lua_block { ngx.exit(403) }"}}
      - {paths: [/method], annotations: {configuration-snippet: "limit_except GET { deny all; }"}}
      - {host: server.<host>, paths: [/variable], annotations: {server-snippet: "if ($geoip_country_code != DE) { return 403; }"}}
      - {paths: [/syntax], annotations: {configuration-snippet: "deny all"}}
      - {paths: [/escape], annotations: {configuration-snippet: "} location /neighbour { return 200;"}}
      - {paths: [/neighbour], service: other}
      - {host: server.<host>, paths: [/sibling]}
    findings:
      - UntranslatedSnippet ingress-1 ... line 3 ... sub_filter
      - UntranslatedSnippet ingress-2 ... line 2 ... access_by_lua_block
      - UntranslatedSnippet ingress-3 ... limit_except
      - UntranslatedSnippet ingress-4 ... geoip_country_code
      - UntranslatedSnippet ingress-5
      - UntranslatedSnippet ingress-6
      - RouteClosed
    forbidden_findings: [RouteClosed ingress-1]
    requests:
      - {path: /open, expect: {headers: {x-kept: 1}}}
      - {path: [/lua, /method, /syntax, /escape], scheme: both, expect: 403}
      - {host: server.<host>, path: [/variable, /sibling], scheme: both, expect: 403}
      - {path: /neighbour, expect: {backend: other}}

  - name: hostile-text
    annotations:
      configuration-snippet: |
        add_header X-Text "a' \"b\" %[src] #c \\ ]] |,;{}";
        proxy_set_header X-Path $uri;
        add_header X-Path $uri;
    requests:
      - {expect: {headers: {x-text: "a' \"b\" %[src] #c \\ ]] |,;{}"}}}
      - path: "/a%0D%0AX-Injected:%201"
        expect: {status: {200: [0, 1], 400: [0, 1]}, headers: {x-injected: null}, saw: {count: [0, 1], headers: {x-injected: null}}}

  - name: without-the-plugin
    without: [nginx]
    annotations: {configuration-snippet: deny all;}
    findings: [UntranslatedSnippet, RouteClosed]
    requests: [{scheme: both, expect: 403}]
