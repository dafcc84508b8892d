# Puts /admin behind a password. The Ingress `web` serves the rest of the host.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: admin
  namespace: shop
  creationTimestamp: "2026-01-01T00:00:02Z"
  annotations:
    # A password is requested only over HTTPS, because the host has a certificate.
    haptic.rs/https-redirect-port: "8443"
    haptic.rs/basic-auth-secret: admin-users
spec:
  ingressClassName: haptic
  rules:
    - host: shop.localhost
      http:
        paths:
          - path: /admin
            pathType: Prefix
            backend:
              service:
                name: web
                port:
                  name: http
---
# The user `admin` with the password `open-sesame`. `htpasswd -nB NAME` prints a line for another user.
apiVersion: v1
kind: Secret
metadata:
  name: admin-users
  namespace: shop
stringData:
  auth: |
    admin:$2b$05$haptichaptichaptichapewAIg7nzM2p4fW21PQ5rq54iAL//KXGm
