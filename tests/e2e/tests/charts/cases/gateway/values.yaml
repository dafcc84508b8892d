# Gateway API in an internal installation, with the permissions for statuses and for Services in all namespaces.
gateway:
  enabled: true
  shared: [shop/edge]
  service:
    aliases: true
    ipFamilyPolicy: PreferDualStack
    ipFamilies: [IPv6, IPv4]
    loadBalancerClass: example.com/gateways
    loadBalancerSourceRanges: [10.1.0.0/16]
haproxy:
  http3: {enabled: true}
  extraPorts:
    syslog: {port: 20001, protocol: UDP}
  service:
    spec: {loadBalancerClass: example.com/internal, loadBalancerSourceRanges: [10.0.0.0/8]}
    annotations:
      service.beta.kubernetes.io/aws-load-balancer-scheme: internal
      service.beta.kubernetes.io/aws-load-balancer-subnets: subnet-1
      service.beta.kubernetes.io/aws-load-balancer-name: ingresses
      service.beta.kubernetes.io/aws-load-balancer-private-ipv4-addresses: 10.0.0.1
networkPolicies: {enabled: true}
