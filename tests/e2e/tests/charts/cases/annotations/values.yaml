# The annotations of all other controllers, out of order and together with Gateway API, which shares `routing`.
libraries: [base, ssl, haproxy-ingress, ingress, ingress-nginx, haproxytech]
gateway:
  enabled: true
