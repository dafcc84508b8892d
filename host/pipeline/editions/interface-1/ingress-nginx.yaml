# The templates of this library for interface 1 of the request engine. They get only security fixes.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: ingress-nginx
spec:
  revision: '1'
  templateSnippets:
    frontend/00-ingress-nginx:
      template: |
        {% if proxy_protocol_sources %}
        # A load balancer that terminates TLS names the port that the client has used.
        http-request set-var(txn.scheme) str(https) if { fc_rcvd_proxy } { dst_port 443 } { fe_name -m str http }
        {% endif %}
    routed/15-ingress-nginx:
      template: |
        {% macro unless_exempt(default) %}haptic_nginx !{ var(txn.filters),param(nginx) -m sub {{ default }} }{% endmacro %}
        {% macro sent(first, count=1) %}var(txn.sent_forwarding),field({{ first }},\r,{{ count }}){% endmacro %}
        # The defaults of ingress-nginx. The filter nginx marks the routes that get them, and lists the exceptions.
        acl haptic_nginx var(txn.filters),param(nginx) -m found
        http-request deny deny_status 405 if METH_TRACE haptic_nginx
        {% if not nginx_defaults.underscores_in_headers %}
        http-request del-header _ -m sub if { req.hdr_names -m sub _ } {{ unless_exempt("underscores") }}
        {% endif %}
        {% if not nginx_defaults.backend_server_header %}
        http-response del-header Server if {{ unless_exempt("server") }}
        {% endif %}
        http-request set-header X-Scheme %[var(txn.scheme)] if haptic_nginx
        http-request set-header X-Forwarded-Scheme %[var(txn.scheme)] if haptic_nginx
        http-request set-header X-Original-Forwarded-For "%[{{ sent(1) }}]" if { "{{ sent(1) }}" -m len gt 0 } haptic_nginx
        {% if trusted_proxies %}
        http-request set-header X-Forwarded-Port "%[{{ sent(3) }}]" if { "{{ sent(3) }}" -m reg '^[0-9]{1,5}$' } haptic_nginx { var(req.hop) -m found }
        {% endif %}
        # The engine decides on the other forwarding headers, and on the path that the client has sent.
        http-request set-var(txn.needs_filters) int(1) if { "{{ sent(5, 4) }}" -m reg '[^\r]' } || { req.fhdr(x-original-forwarded-host) -m found }
          {%- if nginx_defaults.original_path %} || { var(txn.sent_target) -m found } !{ pathq,strcmp(txn.sent_target) eq 0 }{% endif +%}
    routed/32-ingress-nginx:
      template: |
        {% if trusted_proxies or proxy_protocol_sources %}
        # nginx sends HSTS only on its own TLS connections.
        http-request unset-var(txn.hsts) if { var(txn.hsts) -m found } { fe_name -m str http } haptic_nginx !{ var(txn.filters),param(nginx) -m sub hsts }
        {% endif %}
    units/45-ingress-nginx:
      template: |
        {# nginx decodes a path before it selects a location, on every host. #}
        {{ map_entry("decoded-hosts.map", key="*", value="true") }}
