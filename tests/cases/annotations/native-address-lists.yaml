# Address lists that the route tables store in pages: long ones, and those of ConfigMaps.
prefix: haptic.rs/
defaults:
  # These libraries would apply their own defaults.
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
  config:
    watchedResources:
      configmaps: {apiVersion: v1, resources: configmaps, store: on-demand}
anchors:
  long: &long >-
    <net>.8/29, 2001:db8::/32, 10.0.0.1, 10.0.1.1, 10.0.2.1, 10.0.3.1, 10.0.4.1, 10.0.5.1, 10.0.6.1, 10.0.7.1, 10.0.8.1, 10.0.9.1,
    10.0.10.1, 10.0.11.1, 10.0.12.1, 10.0.13.1, 10.0.14.1, 10.0.15.1, 10.0.16.1, 10.0.17.1, 10.0.18.1, 10.0.19.1, 10.0.20.1,
    10.0.21.1, 10.0.22.1, 10.0.23.1, 10.0.24.1, 10.0.25.1, 10.0.26.1, 10.0.27.1, 10.0.28.1, 10.0.29.1, 10.0.30.1, 10.0.31.1,
    10.0.32.1, 10.0.33.1, 10.0.34.1, 10.0.35.1, 10.0.36.1, 10.0.37.1, 10.0.38.1, 10.0.39.1, 10.0.40.1, 10.0.41.1, 10.0.42.1,
    10.0.43.1, 10.0.44.1, 10.0.45.1, 10.0.46.1, 10.0.47.1, 10.0.48.1, 10.0.49.1, 10.0.50.1, 10.0.51.1, 10.0.52.1, 10.0.53.1,
    10.0.54.1, 10.0.55.1, 10.0.56.1, 10.0.57.1, 10.0.58.1, 10.0.59.1, 10.0.60.1, 10.0.61.1, 10.0.62.1, 10.0.63.1, 10.0.64.1,
    10.0.65.1
  lists: &lists
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: lists}
    data:
      networks: "# The office\r\n<net>.8/29, 2001:db8::/32\r\n<net>.20 # The VPN\r\n"
      banned: <net>.9
      bots: <net>.10
      abuse: <net>.11
      spam: <net>.12
      broken: "<net>.9\n<net>.256\n"
  fallback: &fallback {paths: [/], service: other}
cases:
  - name: long-lists
    annotations: {allow-list: *long, deny-list: <net>.9}
    paths: [/admin]
    ingresses:
      - {paths: [/denied], annotations: {deny-list: *long}}
      - *fallback
    requests:
      - {path: /admin, expect: 403}
      - {path: /admin, source: 15, expect: {backend: app}}
      - {path: /admin, source: 9, expect: 403}
      - {path: /denied, source: 15, expect: 403}
      - {path: /denied, source: 16, expect: {backend: app}}

  - name: config-maps
    annotations: {allow-list-config-map: lists, deny-list-config-map: "lists:banned"}
    objects: [*lists]
    paths: [/admin]
    ingresses: [*fallback]
    requests:
      - {path: [/admin, //admin], expect: 403}
      - {path: /admin, source: 8, expect: {backend: app}}
      - {path: /admin, source: 20, expect: {backend: app}}
      - {path: /admin, source: 9, expect: 403}
      - {path: /, source: 9, expect: {backend: other}}

  - name: deny-lists-add-up
    annotations_only: The case has policies of its own.
    annotations: {deny-list: <net>.8, deny-list-config-map: "lists:banned, lists:bots"}
    objects:
      - *lists
      - &abuse
        apiVersion: haptic.rs/v1alpha1
        kind: RoutePolicy
        metadata: {name: abuse}
        spec: {targetRefs: &first [{group: networking.k8s.io, kind: Ingress, name: ingress-1}], denyListConfigMap: "lists:abuse"}
      - {<<: *abuse, metadata: {name: spam}, spec: {targetRefs: *first, denyListConfigMap: "lists:spam", denyList: [<net>.13]}}
    forbidden_findings: [Conflicted, IgnoredAnnotation]
    requests:
      - {source: 8, expect: 403}
      - {source: 9, expect: 403}
      - {source: 10, expect: 403}
      - {source: 11, expect: 403}
      - {source: 12, expect: 403}
      - {source: 13, expect: 403}
      - {source: 14, expect: {backend: app}}

  - name: several-config-maps
    annotations: {deny-list-config-map: "lists:banned, lists:bots"}
    objects: [*lists]
    requests:
      - {source: 9, expect: 403}
      - {source: 10, expect: 403}
      - {source: 11, expect: {backend: app}}

  - name: both-allow-lists-apply
    annotations: {allow-list: "<net>.8, <net>.30", allow-list-config-map: lists}
    objects: [*lists]
    requests:
      - {source: 8, expect: {backend: app}}
      - {source: 20, expect: 403}
      - {source: 30, expect: 403}

  - name: unusable-config-maps
    annotations: {deny-list-config-map: absent}
    objects:
      - *lists
      - {apiVersion: v1, kind: ConfigMap, metadata: {name: lists, namespace: <other_namespace>}, data: {networks: <net>.9}}
    paths: [/absent]
    ingresses:
      - {paths: [/key], annotations: {deny-list-config-map: "lists:nothing"}}
      - {paths: [/line], annotations: {deny-list-config-map: "lists:broken"}}
      - {paths: [/foreign], annotations: {deny-list-config-map: <other_namespace>/lists}}
      - *fallback
    findings:
      - UnresolvedReference <namespace>/absent
      - UnresolvedReference <namespace>/lists ... nothing
      - InvalidValue <namespace>/lists ... broken ... line 2
      - ReferenceNotPermitted <other_namespace>/lists
      - RouteClosed
    requests:
      - {path: [/absent, /key, /line, /foreign], expect: 403}
      - {path: /, expect: {backend: other}}
