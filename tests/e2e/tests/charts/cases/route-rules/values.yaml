# Rules with their own modes, a variable, an exception and a test.
routeRules:
  variables:
    - {name: team, expression: "route.owner.namespaceLabels[?'team'].orValue('')"}
  rules:
    - {name: login, expression: "!route.public", message: needs a login}
    - {name: team, mode: Audit, expression: "variables.team != ''", message: needs a team}
  configRules:
    - {name: timeouts, mode: Audit, for: backends, expression: "'server' in backend.timeouts", message: needs timeout server}
  exceptions:
    - {rule: login, object: Ingress/shop/legacy, until: "2099-01-01", reason: TICKET-12}
  tests:
    - name: open
      violates: [login, team]
      manifests:
        - {apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: haptic}, spec: {controller: haptic.rs/ingress}}
        - apiVersion: networking.k8s.io/v1
          kind: Ingress
          metadata: {name: admin, namespace: shop}
          spec: {ingressClassName: haptic, defaultBackend: {service: {name: web, port: {number: 80}}}}
