# Built-in plugins and plugins with external modules.
plugins:
  error-file:
    enabled: false
  policy:
    enabled: true
    spec:
      config:
        minTlsVersion: TLSv1.2
    validators:
      - {}
  maps:
    enabled: true
    validators:
      - files: ["maps/*.map"]
requestChecks:
  allowedUrls: [https://login.example/realms/shop]
  rateLimitStore: {url: "rediss://haptic@valkey.example:6379/1", passwordSecret: valkey, tlsSecret: valkey-client}
  proxy: {url: "http://proxy.example:3128", exceptions: [.svc, 10.0.0.0/8]}
config:
  extraContext:
    dns_servers: ["10.96.0.10:53"]
