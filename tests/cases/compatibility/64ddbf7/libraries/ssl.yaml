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
  extraContext:
    https_port: 8443
    # Shown to clients that name no host, or a host without a certificate: a Secret of type kubernetes.io/tls.
    # Without it such clients are refused.
    default_certificate:
      namespace: ""
      name: ""
    minimum_tls_version: TLSv1.2
    alpn: h2,http/1.1
  templateSnippets:
    global/50-ssl:
      template: |
        ssl-default-bind-options ssl-min-ver {{ minimum_tls_version }} no-tls-tickets
        ssl-default-server-options ssl-min-ver {{ minimum_tls_version }}
        tune.ssl.default-dh-param 2048
    frontends/50-https:
      template: |
        {% set secret = resources.secrets.get_single(default_certificate.namespace, default_certificate.name)
          if default_certificate.name else none %}
        {% set crt = certificate("default.pem",
            secret | dig("stringData", "tls.crt") or secret | dig("data", "tls.crt") | b64decode,
            secret | dig("stringData", "tls.key") or secret | dig("data", "tls.key") | b64decode)
          if secret else none %}
        {% if default_certificate.name and not secret %}
        {{ warn("the default certificate Secret " ~ default_certificate.namespace ~ "/" ~ default_certificate.name ~ " does not exist",
            reason="UnresolvedReference", hint="create the Secret; until then clients without a matching certificate are refused") }}
        {% endif %}
        frontend https from haptic
          {{ bind("https", https_port, address=bind_address, ssl=true, crt=crt, strict_sni=not crt,
              crt_list=crt_list_file("https.crtlist"), alpn=alpn) }}
          {{ hook("frontend") }}
          {{ hook("frontend-https") }}
          default_backend haptic-default
