# Traefik sets the forwarding headers by default.
tls:
  certificates: [{certFile: tls.crt, keyFile: tls.key}]
http:
  routers:
    plain: {rule: "Host(`plain.@DOMAIN@`) && PathPrefix(`/`)", service: web}
    address-list: {rule: "Host(`address-list.@DOMAIN@`) && PathPrefix(`/`)", service: web, middlewares: [address-list]}
    rewrite: {rule: "Host(`rewrite.@DOMAIN@`) && PathRegexp(`(?i)^/app(/|$)(.*)`)", service: web, middlewares: [rewrite]}
    redirect: {rule: "Host(`redirect.@DOMAIN@`) && PathPrefix(`/`)", service: web, middlewares: [redirect]}
    cors: {rule: "Host(`cors.@DOMAIN@`) && PathPrefix(`/`)", service: web, middlewares: [cors]}
    weights: {rule: "Host(`weights.@DOMAIN@`) && PathPrefix(`/`)", service: weighted}
    auth-url: {rule: "Host(`auth-url.@DOMAIN@`) && PathPrefix(`/`)", service: web, middlewares: [auth-url]}
    password: {rule: "Host(`password.@DOMAIN@`) && PathPrefix(`/`)", service: web, middlewares: [password]}
    tls-post: {rule: "Host(`tls-post.@DOMAIN@`) && PathPrefix(`/`)", service: tls}
    grpc: {rule: "Host(`grpc.@DOMAIN@`) && PathPrefix(`/`)", service: grpc}
    download: {rule: "Host(`download.@DOMAIN@`) && PathPrefix(`/`)", service: transfers}
  middlewares:
    address-list: {ipAllowList: {sourceRange: [@NETWORKS@], ipStrategy: {depth: @FORWARDED_DEPTH@}}}
    rewrite: {replacePathRegex: {regex: "(?i)^/app(/|$)(.*)", replacement: /$2}}
    redirect: {redirectRegex: {regex: "^.*", replacement: "@LOCATION@"}}
    cors: {headers: {accessControlAllowOriginList: ["@ORIGIN@"], accessControlAllowCredentials: true, addVaryHeader: true}}
    auth-url: {forwardAuth: {address: "http://@AUTH@/"}}
    password: {basicAuth: {usersFile: passwords, removeHeader: true}}
  serversTransports:
    unverified: {insecureSkipVerify: true, maxIdleConnsPerHost: 200}
  services:
    web: {loadBalancer: {servers: [{url: "http://@WEB@"}]}}
    canary: {loadBalancer: {servers: [{url: "http://@CANARY@"}]}}
    transfers: {loadBalancer: {servers: [{url: "http://@TRANSFERS@"}]}}
    tls: {loadBalancer: {servers: [{url: "https://@TLS@"}], serversTransport: unverified}}
    grpc: {loadBalancer: {servers: [{url: "https://@GRPC@"}], serversTransport: unverified}}
    weighted: {weighted: {services: [{name: web, weight: 50}, {name: canary, weight: 50}]}}
