# The names in docs/reference/snippets.md. The generator compares the hooks with those that the libraries call, and a test
# compares the snippets with the controller's lists.

# Each hook with the place of its text, and the variables that HAProxy has set there.
hooks:
  global: The section `global`
  defaults: The defaults of all HTTP frontends and backends
  sections: Further sections, before the frontends
  frontend: Every HTTP frontend. From `10-` on, `src`, `txn.scheme` and `txn.request_id` are set. Routing is at `50-routing`.
  routing-path: Before the lookup of `txn.host` and `txn.path`, which a rule may change
  routed: After the lookup. From `10-` on, `txn.backend` is the name of the backend. Policies run at `60-filters`.
  filters: Among the filters and policies of a route. Plain routes skip these rules.
  haptic-http: The frontend `http`, for a copy of the bundled main template
  frontend-http: The end of the frontend `http`
  frontend-https: The end of the frontend `https`
  frontend-gateway: The end of the frontend for Gateways
  frontend-tcp: >-
    The frontends of TCP services, of TLS passthrough, and of Gateways' TCP and TLS listeners. It follows the PROXY protocol and client
    certificates, and precedes routing.
  frontends: Further frontends
  default-backend: The backend for requests without a route
  route-backend: >-
    Each HTTP backend of an Ingress, a Gateway API route or `declare_backend`. `backend` has its `name`, `namespace`, `service` and `port`.
    The last three are `none` for a backend with its own servers.
  ingress-backend-lines: Each HTTP backend of the Ingress `item`. `backend` has its `name`, `service` and `port`.
  backends: Further backends
  units: The end of the file, for `render_each` and declarations
  handled-annotations: "No HAProxy text: the annotation keys that your templates implement"
replaceable:
  - defaults/20-error-pages
  - defaults/25-header-case
  - global/20-header-case
  - global/45-ciphers
  - global/50-ssl
  - ingress-backend-rules
  - ingress-classes
  - ingress-retries
includable:
  - frontend/00-accept-proxy
  - haptic-connections
  - log-macros
  - route-declarations
  - route-policies-backend
  - routing-backend
  - service-servers
