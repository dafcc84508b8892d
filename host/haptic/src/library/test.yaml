description: A Site routes its host to its Service.
fixtures:
  NAME:
    - {metadata: {name: blog, namespace: shop}, spec: {host: blog.example, service: web}}
  services:
    - {metadata: {name: web, namespace: shop}, spec: {ports: [{port: 80}]}}
assertions:
  - {type: haproxy_valid}
  - {type: contains, target: "map:path-prefix.map", pattern: "blog\\.example/ shop_blog_web_80:NAME"}
