apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: ssl
spec:
  revision: "1"
  requires: {libraries: [base]}
  watchedResources:
    secrets:
      apiVersion: v1
      resources: secrets
      indexBy: ["metadata.namespace", "metadata.name"]
      # No template can use these types, and Helm's releases are large.
      fieldSelector: type!=helm.sh/release.v1,type!=kubernetes.io/service-account-token,type!=bootstrap.kubernetes.io/token,type!=kubernetes.io/dockerconfigjson,type!=kubernetes.io/dockercfg
      # Key pairs are smaller, and few of the larger Secrets belong to routes.
      onDemandAbove: 16Ki
  extraContext:
    https_port: 8443
    default_certificate:
      namespace: ""
      name: ""
    fallback_certificate: true
    minimum_tls_version: TLSv1.2
    tls_ciphers: []
    legacy_tls_ciphers: false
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
      description: The ciphers for TLS 1.2 in order of preference, by their OpenSSL names. Empty means those with ECDHE and AEAD.
      type: array
      items:
        type: string
        pattern: "^(?:(?:ECDHE-ECDSA|ECDHE-RSA|DHE-RSA)-CHACHA20-POLY1305|(?:(?:ECDHE-ECDSA|ECDHE-RSA|DHE-RSA)-)?AES(?:128(?:-GCM-SHA256|-SHA256|-SHA)|256(?:-GCM-SHA384|-SHA384|-SHA256|-SHA)))$"
    legacy_tls_ciphers:
      description: Makes an empty `tls_ciphers` mean OpenSSL's default, with a warning.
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
