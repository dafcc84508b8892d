# The access control of `default_annotations` on the routes of `declare_route`.
prefix: haptic.rs/
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
  annotations_only: Templates declare these routes.
cases:
  - name: covered
    settings:
      default_annotations: {haptic.rs/allow-list: <net>.8/30, haptic.rs/auth-url: "http://<auth>/global"}
    config:
      templateSnippets:
        # The name sorts before the stages that read Ingresses.
        units/10-own:
          template: |
            {% from "route-declarations" import declare_route, declare_backend %}
            {{ declare_backend("own", {"namespace": "<namespace>", "name": "other", "port": 9000}) }}
            {% set route = {"name": "<namespace>/own", "hosts": ["own.<host>"], "targets": [{"backend": "own"}]} %}
            {% set policy = {"addresses": [["deny", "<net>.9"]], "guards": [{"addresses": [["deny", "<net>.10"]]}]} %}
            {{ declare_route({"hosts": route.hosts, "targets": route.targets}) }}
            {{ declare_route(dict(route, match={"path": "/policy"}, targets=[{"backend": "own", "policy": policy}])) }}
            {{ declare_route(dict(route, match={"path": "/secure"}, targets=[{"backend": "own", "filters": {"https": 308} }])) }}
            {{ declare_route(dict(route, match={"path": "/public"}), default_auth=false) }}
    requests:
      - {host: own.<host>, path: [/, /policy, /public], headers: &session {Cookie: session=alice}, expect: 403}
      - {host: own.<host>, path: [/, /policy], source: 8, expect: 401}
      - {host: own.<host>, path: [/, /policy], source: 8, headers: *session, expect: {backend: other}}
      - {host: own.<host>, path: /policy, source: 9, headers: *session, expect: 403}
      - {host: own.<host>, path: /policy, source: 10, headers: *session, expect: 403}
      - {host: own.<host>, path: /secure, source: 8, scheme: http, expect: 308}
      - {host: own.<host>, path: /public, source: 8, expect: {backend: other, auth: {count: 0}}}
