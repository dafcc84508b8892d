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
    download: {rule: "Host(`download.@DOMAIN@`) && PathPrefix(`/`)", service: transfers}
  middlewares:
    address-list: {ipAllowList: {sourceRange: [@NETWORKS@]}}
    rewrite: {replacePathRegex: {regex: "(?i)^/app(/|$)(.*)", replacement: /$2}}
    redirect: {redirectRegex: {regex: "^.*", replacement: "@LOCATION@"}}
    cors: {headers: {accessControlAllowOriginList: ["@ORIGIN@"], accessControlAllowCredentials: true, addVaryHeader: true}}
    auth-url: {forwardAuth: {address: "http://@AUTH@/"}}
    password: {basicAuth: {usersFile: passwords, removeHeader: true}}
  services:
    web: {loadBalancer: {servers: [{url: "http://@WEB@"}]}}
    canary: {loadBalancer: {servers: [{url: "http://@CANARY@"}]}}
    transfers: {loadBalancer: {servers: [{url: "http://@TRANSFERS@"}]}}
    weighted: {weighted: {services: [{name: web, weight: 50}, {name: canary, weight: 50}]}}
