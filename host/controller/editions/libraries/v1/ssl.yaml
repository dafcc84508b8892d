apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: ssl
spec:
  revision: "1"
  watchedResources:
    secrets:
      apiVersion: v1
      resources: secrets
      indexBy: ["metadata.namespace", "metadata.name"]
      # No template can use these types, and Helm's releases are large.
      fieldSelector: type!=helm.sh/release.v1,type!=kubernetes.io/service-account-token,type!=bootstrap.kubernetes.io/token,type!=kubernetes.io/dockerconfigjson,type!=kubernetes.io/dockercfg
  extraContext:
    https_port: 8443
    default_certificate:
      namespace: ""
      name: ""
    fallback_certificate: true
    minimum_tls_version: TLSv1.2
    tls_ciphers: []
    legacy_tls_ciphers: null
    tls_ciphersuites: []
    alpn: h2,http/1.1
    http3:
      enabled: false
    tls_passthrough: false
  extraContextSchema:
    https_port: {description: The HTTPS port., type: integer, minimum: 1, maximum: 65535}
    default_certificate:
      description: The TLS Secret for clients that send no SNI name, or one that matches no certificate.
      type: object
      nullable: true
      x-kubernetes-preserve-unknown-fields: true
      properties:
        namespace: {description: The namespace of the default TLS Secret., type: string, nullable: true}
        name: {description: The name of the default TLS Secret., type: string, nullable: true}
    fallback_certificate:
      description: Serves a self-signed certificate while there is no usable default one. Otherwise such handshakes fail.
      type: boolean
    minimum_tls_version:
      description: The oldest accepted TLS version.
      type: string
      enum: [SSLv3, TLSv1.0, TLSv1.1, TLSv1.2, TLSv1.3]
    tls_ciphers:
      description: The ciphers for TLS 1.2 in order of preference, by their OpenSSL names. Empty means OpenSSL's default.
      type: array
      items:
        type: string
        pattern: "^(?:(?:ECDHE-ECDSA|ECDHE-RSA|DHE-RSA)-CHACHA20-POLY1305|(?:(?:ECDHE-ECDSA|ECDHE-RSA|DHE-RSA)-)?AES(?:128(?:-GCM-SHA256|-SHA256|-SHA)|256(?:-GCM-SHA384|-SHA384|-SHA256|-SHA)))$"
    legacy_tls_ciphers:
      description: Makes an empty `tls_ciphers` mean OpenSSL's default, with a warning. An upgrade from 0.2.0 starts with `true`.
      type: boolean
      nullable: true
    tls_ciphersuites:
      description: The cipher suites for TLS 1.3 in order of preference. Empty means OpenSSL's default.
      type: array
      items:
        type: string
        enum: [TLS_AES_128_GCM_SHA256, TLS_AES_256_GCM_SHA384, TLS_CHACHA20_POLY1305_SHA256, TLS_AES_128_CCM_SHA256]
    alpn: {description: The protocols offered through ALPN., type: string, nullable: true}
    http3:
      description: HTTP/3.
      type: object
      properties:
        enabled: {description: Serves HTTP/3 on the UDP port `https_port` and advertises it with `Alt-Svc`., type: boolean}
    tls_passthrough:
      description: Allows the annotation `haptic.rs/tls-passthrough`. Every TLS connection then takes a second hop inside HAProxy.
      type: boolean
  templateSnippets:
    # The agent sets this variable to its own certificate.
    global/40-fallback-certificate:
      template: |
        presetenv HAPTIC_FALLBACK_TLS strict-sni
    global/45-ciphers:
      template: |
        {% if tls_ciphers %}
        ssl-default-bind-ciphers {{ tls_ciphers | join(":") }}
        {% elif legacy_tls_ciphers or legacy_tls_ciphers is none and installation.upgraded %}
        {{ warn("TLS 1.2 clients may use ciphers with CBC or without forward secrecy, as they could before release 0.3.0",
            hint="set extraContext.legacy_tls_ciphers to false, or list the ciphers that old clients need in tls_ciphers") }}
        {% elif minimum_tls_version >= "TLSv1.2" %}
        {# The older versions of TLS have none of these. #}
        ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20
        {% endif %}
        {% if tls_ciphersuites %}
        ssl-default-bind-ciphersuites {{ tls_ciphersuites | join(":") }}
        {% endif %}
    global/45-http3:
      template: |
        {% if http3.enabled %}
        .if !feature(QUIC)
        .alert "spec.extraContext.http3.enabled needs an HAProxy that is built with QUIC; disable it, or use another build"
        .elif feature(QUIC_OPENSSL_COMPAT)
        limited-quic
        .endif
        {% endif %}
    global/50-ssl:
      template: |
        ssl-default-bind-options ssl-min-ver {{ minimum_tls_version }} no-tls-tickets
        ssl-default-server-options ssl-min-ver {{ minimum_tls_version }}
        tune.ssl.default-dh-param 2048
    frontends/50-https:
      template: |
        {% set secret = resources.secrets.get_single(default_certificate.namespace, default_certificate.name)
          if default_certificate.name else none %}
        {% set path %}
        {% if secret %}
        {% call try_part(field="the default certificate (Secret " ~ default_certificate.namespace ~ "/" ~ default_certificate.name ~ ")") %}
        {{ certificate("default.pem",
            secret | dig("stringData", "tls.crt") or ((secret | dig("data", "tls.crt") or "") | b64decode),
            secret | dig("stringData", "tls.key") or ((secret | dig("data", "tls.key") or "") | b64decode),
            keep_last=true) }}
        {% endcall %}
        {% endif %}
        {% endset %}
        {% set crt = path | trim or none %}
        {% if default_certificate.name and not secret %}
        {{ warn("the default certificate Secret " ~ default_certificate.namespace ~ "/" ~ default_certificate.name ~ " does not exist",
            reason="UnresolvedReference", hint="create the Secret; until then, clients without a matching certificate get " ~ ("a self-signed one" if fallback_certificate else "none")) }}
        {% endif %}
        {% set tls = {"ssl": true, "crt": crt, "crt_list": crt_list_file("https.crtlist"),
            "fallback_certificate": not crt and fallback_certificate, "strict_sni": not crt and not fallback_certificate} %}
        {% if tls_passthrough %}
        {# Abstract sockets belong to the network namespace, so the name includes the address. #}
        {% set inner = "abns@haptic-https-" ~ (bind_address or "") | replace("*", "") ~ ":" ~ https_port %}
        {% include "tls-passthrough" %}
        {% endif %}
        frontend https from haptic
          {% if tls_passthrough %}
          {{ bind("https", address=inner, accept_proxy=true, alpn=alpn, **tls) }}
          {% else %}
          {{ bind("https", https_port, address=bind_address, dual_stack=true, alpn=alpn, **tls) }}
          {% endif %}
          {% if http3.enabled %}
          {{ bind("https", https_port, address=bind_address, dual_stack=true, quic=true, name="quic", alpn="h3", **tls) }}
          http-after-response set-header Alt-Svc 'h3=":{{ public_https_port }}"; ma=86400'
          {% endif %}
          {% from "frontend-macros" import with_shortcuts %}
          {{ with_shortcuts(hook("frontend") ~ hook("frontend-https")) }}
          default_backend haptic-default
    # Routes TLS connections by their SNI name. The map names a TCP backend, or `haptic-terminate` for the HTTPS frontend.
    tls-passthrough:
      template: |
        {% from "log-macros" import log_connections %}
        {% set hosts = map_file("tls-hosts.map") %}
        frontend tls from haptic-tcp
          {{ bind("tls", https_port, address=bind_address, dual_stack=true) }}
          {% include "frontend/00-accept-proxy" %}
          {{ log_connections([["host", "var(sess.sni),bytes(0,256)", "text"], ["backend", "%b", "word"]]) }}
          tcp-request inspect-delay {{ request_timeout }}
          tcp-request content reject unless { req.ssl_hello_type 1 }
          tcp-request content set-var(sess.sni) req.ssl_sni,lower
          tcp-request content set-var(sess.parent) var(sess.sni),field(2,.,0)
          tcp-request content set-var(sess.backend) str(*.),concat(,sess.parent),map_str({{ hosts }},haptic-terminate)
          tcp-request content set-var(sess.backend) var(sess.sni),map_str({{ hosts }})
          tcp-request content set-log-level silent if { var(sess.backend) -m str haptic-terminate }
          use_backend %[var(sess.backend)]

        backend haptic-terminate from haptic-tcp
          server https {{ inner }} send-proxy-v2
