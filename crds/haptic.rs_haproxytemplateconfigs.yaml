# Generated from host/shared/api. Do not edit: run `make generate`.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: haproxytemplateconfigs.haptic.rs
spec:
  group: haptic.rs
  names:
    categories:
    - haptic
    kind: HAProxyTemplateConfig
    plural: haproxytemplateconfigs
    shortNames:
    - htplcfg
    - haptpl
    singular: haproxytemplateconfig
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=='Accepted')].status
      name: Accepted
      type: string
    - jsonPath: .status.conditions[?(@.type=='Deployed')].status
      name: Deployed
      type: string
    - jsonPath: .status.conditions[?(@.type=='Accepted')].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'Configures a controller: the resources it watches and the templates it renders, validates and deploys.'
        properties:
          spec:
            description: 'The complete configuration of one controller: watched resources, templates, validation and deployment.'
            properties:
              controller:
                default:
                  leaderElection:
                    enabled: true
                    leaseDuration: 12s
                    leaseName: haptic-leader
                    renewDeadline: 8s
                    retryPeriod: 2s
                description: Settings for the controller's leader election, published output and Ingress status.
                properties:
                  compressionThreshold:
                    description: |-
                      Published output larger than this is compressed. Output that would not fit into one object is always compressed.
                      Default: 1Mi. Ignored in standalone mode.
                    maxLength: 32
                    nullable: true
                    pattern: '^(?:[0-9]+(?:\.[0-9]+)?(?: ?(?i:[kmgtpe]i?b?|b)|[eE][0-9]+)?)$'
                    x-kubernetes-int-or-string: true
                  ingressStatus:
                    description: |-
                      The addresses to write to the status of the Ingresses that this controller handles. Default: none. Ignored in
                      standalone mode.
                    nullable: true
                    properties:
                      addresses:
                        description: Static IP addresses and hostnames.
                        items:
                          maxLength: 253
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      publishNodes:
                        description: |-
                          Whether to publish the addresses of the nodes that run a ready HAProxy pod: their external ones, or else their
                          internal ones. Default: false.
                        type: boolean
                      publishService:
                        description: |-
                          The Service in front of the HAProxy pods. The controller publishes its load balancer addresses, or its
                          `externalIPs` if it has none. If it has neither and is not waiting for a load balancer, the controller publishes
                          its `clusterIP`.
                        nullable: true
                        properties:
                          name:
                            description: The name of the Service.
                            maxLength: 253
                            minLength: 1
                            type: string
                          namespace:
                            description: 'The namespace of the referenced object. Default: the namespace of this object.'
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                        required:
                        - name
                        type: object
                    type: object
                  leaderElection:
                    default:
                      enabled: true
                      leaseDuration: 12s
                      leaseName: haptic-leader
                      renewDeadline: 8s
                      retryPeriod: 2s
                    description: Leader election among the controller replicas. Ignored in standalone mode.
                    properties:
                      enabled:
                        default: true
                        description: |-
                          Whether the replicas elect a leader. Must be true in a cluster, even with a single replica, because agents use
                          the Lease's epoch as a fencing token. Default: true.
                        type: boolean
                      leaseDuration:
                        default: 12s
                        description: 'How long followers wait after the last renewal before they take over the Lease. Default: 12s.'
                        maxLength: 64
                        pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                        type: string
                      leaseName:
                        default: haptic-leader
                        description: 'The name of the Lease used for the election. Default: `haptic-leader`.'
                        type: string
                      renewDeadline:
                        default: 8s
                        description: |-
                          How long the leader keeps trying to renew the Lease before it steps down. Capped at two thirds of
                          `leaseDuration`. Default: 8s.
                        maxLength: 64
                        pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                        type: string
                      retryPeriod:
                        default: 2s
                        description: 'How often the leader renews the Lease. Capped at a quarter of `renewDeadline`. Default: 2s.'
                        maxLength: 64
                        pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                        type: string
                    type: object
                type: object
              credentialsSecretRef:
                description: |-
                  The Secret for mTLS with the agents. It holds the controller's client certificate, its private key and the
                  agents' CA. Ignored in standalone mode.
                nullable: true
                properties:
                  name:
                    description: The name of the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
                  namespace:
                    description: 'The namespace of the referenced object. Default: the namespace of this object.'
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - name
                type: object
              crtLists:
                additionalProperties:
                  description: A Jinja template.
                  properties:
                    template:
                      description: The template source, in Jinja syntax.
                      type: string
                  required:
                  - template
                  type: object
                description: Templates for crt-list files, keyed by file name.
                type: object
              deployment:
                default:
                  deploymentTimeout: 1m30s
                  driftPreventionInterval: 1m
                  maxParallel: 0
                  minDeploymentInterval: 2s
                description: Timing and concurrency of deployments to the HAProxy pods.
                properties:
                  deploymentTimeout:
                    default: 1m30s
                    description: 'How long a deployment to one pod may take before it fails and is retried. Must not be 0. Default: 90s.'
                    maxLength: 64
                    pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                    type: string
                  driftPreventionInterval:
                    default: 1m
                    description: 'How often the pods are checked for drift from the desired state. `0` disables the check. Default: 60s.'
                    maxLength: 64
                    pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                    type: string
                  maxParallel:
                    default: 0
                    description: 'The maximum number of pods to deploy to at the same time. 0 means no limit. Default: 0.'
                    format: int64
                    minimum: 0.0
                    type: integer
                  minDeploymentInterval:
                    default: 2s
                    description: 'The minimum time between two reloads of the same pod. Runtime changes are never delayed. Default: 2s.'
                    maxLength: 64
                    pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                    type: string
                type: object
              extraContext:
                description: |-
                  Values that templates read through the global `extraContext`. Each top-level key is also available as a
                  variable. Merged over the libraries' `extraContext`.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              files:
                additionalProperties:
                  description: The template of a general file.
                  properties:
                    reloadOnChange:
                      description: |-
                        Whether a change to this file is applied to the running HAProxy. Files used only as ACL patterns (`-f`) are
                        updated at runtime, and other files trigger a reload. If false, the file is only written to disk. Default: true.
                      nullable: true
                      type: boolean
                    sensitive:
                      description: 'Whether the content is secret. It is then never published, shown or logged, like a private key. Default: false.'
                      type: boolean
                    template:
                      description: The template source, in Jinja syntax.
                      type: string
                  required:
                  - template
                  type: object
                description: Templates for general files, such as error pages, keyed by file name.
                type: object
              haproxyConfig:
                description: The template for `haproxy.cfg`. May be omitted if a library provides it.
                nullable: true
                properties:
                  template:
                    description: The template source, in Jinja syntax.
                    type: string
                required:
                - template
                type: object
              haproxyPod:
                description: The files and environment variables of the HAProxy pods that haproxy.cfg uses.
                nullable: true
                properties:
                  files:
                    description: The files and directories that haproxy.cfg names and that no template renders.
                    items:
                      description: A file of the HAProxy pods, or a directory with all its files.
                      properties:
                        path:
                          description: The absolute path.
                          maxLength: 4096
                          minLength: 2
                          pattern: ^/
                          type: string
                        standIn:
                          description: |-
                            The content that the check reads instead, such as a Lua script that registers the same actions. Default: a
                            minimal file of the kind that the line needs.
                          nullable: true
                          type: string
                      required:
                      - path
                      type: object
                    maxItems: 1024
                    type: array
                  ports:
                    description: |-
                      The ports that the pods declare. A `bind` line on another port gets a warning. The Helm chart sets this. Default:
                      not checked.
                    items:
                      description: A port of the HAProxy pods.
                      properties:
                        port:
                          description: The port number.
                          format: int32
                          maximum: 65535.0
                          minimum: 1.0
                          type: integer
                        protocol:
                          default: TCP
                          description: 'The protocol. Default: TCP.'
                          enum:
                          - TCP
                          - UDP
                          type: string
                      required:
                      - port
                      type: object
                    maxItems: 1024
                    nullable: true
                    type: array
                  variables:
                    additionalProperties:
                      type: string
                    description: The environment variables, each with an example value for the check. This does not set them in the pods.
                    maxProperties: 256
                    type: object
                type: object
              httpSources:
                description: 'The URLs that templates may read with `http.fetch`. The longest matching entry sets the limits. Default: none.'
                items:
                  description: A URL or URL prefix that templates may read with `http.fetch`.
                  properties:
                    caBundle:
                      description: 'The PEM CA certificates that verify the server. Default: the system''s CAs.'
                      nullable: true
                      type: string
                    interval:
                      description: 'How often the content is refreshed. Must be at least 1s. Default: 5m.'
                      maxLength: 64
                      nullable: true
                      pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                      type: string
                    maxSize:
                      description: 'The size limit for a response body. Default: 10Mi.'
                      maxLength: 32
                      nullable: true
                      pattern: '^(?:[0-9]+(?:\.[0-9]+)?(?: ?(?i:[kmgtpe]i?b?|b)|[eE][0-9]+)?)$'
                      x-kubernetes-int-or-string: true
                    timeout:
                      description: 'The time limit for one fetch, including its redirects. Must be above 0 and at most 1m. Default: 10s.'
                      maxLength: 64
                      nullable: true
                      pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                      type: string
                    url:
                      description: |-
                        An `http` or `https` URL without credentials or a query. If it ends in `/`, every path below it is allowed.
                        Otherwise only this path is.
                      maxLength: 2048
                      minLength: 1
                      type: string
                  required:
                  - url
                  type: object
                maxItems: 256
                type: array
              libraryRefs:
                description: The template libraries to include. Later libraries override earlier ones, and this object overrides all of them.
                items:
                  description: A reference to a `HAProxyTemplateLibrary` in the same namespace or in the binary, optionally pinned to a revision.
                  properties:
                    bundled:
                      description: Uses the library of this name that is built into haptic, instead of an object. `haptic library list` shows them.
                      type: boolean
                    name:
                      description: The name of the `HAProxyTemplateLibrary`.
                      maxLength: 253
                      minLength: 1
                      type: string
                    revision:
                      description: 'The required `spec.revision` of the library. Default: any revision.'
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              maps:
                additionalProperties:
                  description: The template of a map file.
                  properties:
                    ordered:
                      description: 'Whether the order of the entries matters, as it does for `map_reg`, `map_dom` and `map_sub`. Default: false.'
                      type: boolean
                    sensitive:
                      description: 'Whether the content is secret. It is then never published, shown or logged, like a private key. Default: false.'
                      type: boolean
                    template:
                      description: The template source, in Jinja syntax.
                      type: string
                  required:
                  - template
                  type: object
                description: Templates for map files, keyed by file name.
                type: object
              ownedResources:
                additionalProperties:
                  description: A kind of Kubernetes object that templates may declare with `resource()`.
                  properties:
                    apiVersion:
                      description: The API group and version, such as `v1` or `discovery.k8s.io/v1`.
                      maxLength: 253
                      minLength: 1
                      type: string
                    kind:
                      description: 'The kind, such as `Service`. Default: inferred from the plural name.'
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                    optional:
                      description: |-
                        Allow the resource to be absent from the cluster without a finding, as long as no object of it is declared.
                        Default: false.
                      type: boolean
                    resources:
                      description: The plural name of the resource, such as `services`.
                      maxLength: 63
                      minLength: 1
                      type: string
                    scope:
                      default: Namespace
                      description: |-
                        Where the objects may be. `Namespace` is the namespace of the configuration. `Cluster` is any namespace, and is
                        required for cluster-scoped kinds. Default: Namespace.
                      enum:
                      - Namespace
                      - Cluster
                      type: string
                  required:
                  - apiVersion
                  - resources
                  type: object
                description: The kinds of Kubernetes objects that templates may declare with `resource()`, keyed by name.
                maxProperties: 64
                type: object
              pluginLimitCeiling:
                description: The highest limits that a module can give itself.
                nullable: true
                properties:
                  memory:
                    default: 256Mi
                    description: 'The memory limit for one instance. Default: 256Mi.'
                    maxLength: 32
                    nullable: true
                    pattern: '^(?:[0-9]+(?:\.[0-9]+)?(?: ?(?i:[kmgtpe]i?b?|b)|[eE][0-9]+)?)$'
                    x-kubernetes-int-or-string: true
                  outputBytes:
                    default: 16Mi
                    description: 'The maximum size of the result of one call. Default: 16Mi.'
                    maxLength: 32
                    nullable: true
                    pattern: '^(?:[0-9]+(?:\.[0-9]+)?(?: ?(?i:[kmgtpe]i?b?|b)|[eE][0-9]+)?)$'
                    x-kubernetes-int-or-string: true
                  timeout:
                    default: 10s
                    description: 'The time limit for one call. Default: 10s.'
                    maxLength: 64
                    pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                    type: string
                type: object
              plugins:
                description: The `HAProxyPlugin` objects to load.
                items:
                  description: A reference to a `HAProxyPlugin` in the same namespace.
                  properties:
                    name:
                      description: The name of the `HAProxyPlugin`.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              podSelector:
                default: {}
                description: Selects the HAProxy pods to manage, in the namespace of this object. Ignored in standalone mode.
                properties:
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: The labels that a pod must have. All of them must match.
                    type: object
                type: object
              renderGate:
                default:
                  enabled: true
                  memory: 2Gi
                  timeout: 10s
                description: |-
                  Settings for checking the rendered output with `haproxy -c`. The check's time and memory limits grow with the
                  number of certificates.
                properties:
                  enabled:
                    default: true
                    description: |-
                      Whether the latest render is checked with `haproxy -c` in the background while it is deployed. The load gate
                      checks new configurations regardless. Default: true.
                    type: boolean
                  memory:
                    default: 2Gi
                    description: |-
                      The base address space limit for one `haproxy -c` run. The limit grows by 64Ki for each certificate. Must be at
                      least 64Mi. Default: 2Gi.
                    maxLength: 32
                    nullable: true
                    pattern: '^(?:[0-9]+(?:\.[0-9]+)?(?: ?(?i:[kmgtpe]i?b?|b)|[eE][0-9]+)?)$'
                    x-kubernetes-int-or-string: true
                  timeout:
                    default: 10s
                    description: |-
                      The base time limit for every `haproxy -c` run, including those of the load gate and the admission webhook. The
                      limit grows by 1ms for each certificate. Must not be 0. Default: 10s.
                    maxLength: 64
                    pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                    type: string
                type: object
              sslCertificates:
                additionalProperties:
                  description: A Jinja template.
                  properties:
                    template:
                      description: The template source, in Jinja syntax.
                      type: string
                  required:
                  - template
                  type: object
                description: Templates for certificate files, keyed by file name. Each must render to PEM.
                type: object
              templateSnippets:
                additionalProperties:
                  description: A Jinja template.
                  properties:
                    template:
                      description: The template source, in Jinja syntax.
                      type: string
                  required:
                  - template
                  type: object
                description: Reusable templates that other templates include, keyed by name.
                type: object
              templating:
                default:
                  rawText: Refused
                  unitFailure: LeaveOut
                description: Settings for template rendering.
                properties:
                  libraryEdition:
                    description: Has no effect. A stored configuration may name `v3`, and the other values are rejected.
                    enum:
                    - v1
                    - v2
                    - v3
                    nullable: true
                    type: string
                  purePlugins:
                    description: 'Allow only pure plugins, which import nothing but haptic''s own interfaces. Default: false.'
                    type: boolean
                  rawText:
                    default: Refused
                    description: 'Whether templates may use the `raw` filter to print values without escaping. Default: Refused.'
                    enum:
                    - Refused
                    - Allowed
                    type: string
                  unitFailure:
                    default: LeaveOut
                    description: |-
                      How to handle an object whose snippet fails to render. `LeaveOut` skips the object, and `KeepLast` keeps its
                      last good version. Default: LeaveOut.
                    enum:
                    - LeaveOut
                    - KeepLast
                    type: string
                type: object
              validationTests:
                additionalProperties:
                  description: |-
                    A template test. The name `_global` is reserved: that entry is not run, and its fixtures, assertions and settings are
                    added to every other test.
                  properties:
                    assertions:
                      default: []
                      description: The assertions that the rendered output must satisfy.
                      items:
                        description: An assertion about the rendered output.
                        properties:
                          backendResponse:
                            description: 'The response of the mock servers to a `request` assertion. Default: status 200 without a body.'
                            nullable: true
                            properties:
                              body:
                                description: 'The body. Default: none.'
                                type: string
                              headers:
                                additionalProperties:
                                  type: string
                                description: The headers.
                                type: object
                              status:
                                description: 'The status code. Default: 200.'
                                format: int32
                                maximum: 65535.0
                                minimum: 0.0
                                nullable: true
                                type: integer
                            type: object
                          description:
                            description: A human-readable description of the assertion.
                            nullable: true
                            type: string
                          expect:
                            description: The expected outcome of a `request` assertion. At least one field must be set.
                            nullable: true
                            properties:
                              absentHeaders:
                                description: The headers that the response must not have.
                                items:
                                  type: string
                                type: array
                              backend:
                                description: The name of a backend that must have handled the request.
                                nullable: true
                                type: string
                              backendRequest:
                                description: A request that a mock server must have received.
                                nullable: true
                                properties:
                                  absentHeaders:
                                    description: The headers that the request must not have.
                                    items:
                                      type: string
                                    type: array
                                  headers:
                                    additionalProperties:
                                      type: string
                                    description: The exact values of request headers. The values of a repeated header are joined with a comma and a space.
                                    type: object
                                  method:
                                    description: The method.
                                    nullable: true
                                    type: string
                                  path:
                                    description: The exact path and query.
                                    nullable: true
                                    type: string
                                  server:
                                    description: The address and port of the server, such as `10.0.0.1:8080`.
                                    nullable: true
                                    type: string
                                type: object
                              body:
                                description: A regular expression that must match the response body.
                                nullable: true
                                type: string
                              headers:
                                additionalProperties:
                                  type: string
                                description: The exact values of response headers. The values of a repeated header are joined with a comma and a space.
                                type: object
                              status:
                                description: The status code of the response.
                                format: int32
                                maximum: 65535.0
                                minimum: 0.0
                                nullable: true
                                type: integer
                            type: object
                          expected:
                            description: The expected string for `equals` and `jsonpath`, or the expected number for `match_count`.
                            x-kubernetes-preserve-unknown-fields: true
                          jsonpath:
                            description: The JSONPath expression for `jsonpath`, evaluated against the template context.
                            nullable: true
                            type: string
                          pattern:
                            description: The regular expression for `contains`, `not_contains` and `match_count`.
                            nullable: true
                            type: string
                          patterns:
                            description: The regular expressions for `match_order`, which must match in this order.
                            items:
                              type: string
                            type: array
                          request:
                            description: 'The request that a `request` assertion sends. Default: `GET /` to the frontend `http`.'
                            nullable: true
                            properties:
                              body:
                                description: 'The body. Default: none.'
                                type: string
                              frontend:
                                description: |-
                                  The frontend to connect to, at the first TCP port that `bind` declares for it. Default without `port`: `http`,
                                  or `https` with TLS.
                                nullable: true
                                type: string
                              headers:
                                additionalProperties:
                                  type: string
                                description: Additional headers.
                                type: object
                              host:
                                description: 'The `Host` header. Default: localhost.'
                                nullable: true
                                type: string
                              method:
                                description: 'The method. Default: GET.'
                                nullable: true
                                type: string
                              path:
                                description: 'The path and query, which are sent without normalization. Default: `/`.'
                                nullable: true
                                type: string
                              port:
                                description: The port to connect to.
                                format: int32
                                maximum: 65535.0
                                minimum: 0.0
                                nullable: true
                                type: integer
                              sni:
                                description: 'The TLS server name. An empty string sends none. Default: `host` without its port.'
                                nullable: true
                                type: string
                              source:
                                description: 'The client''s IP address. Default: 192.0.2.1, or 2001:db8::1 for a listener on an IPv6 address.'
                                nullable: true
                                type: string
                              tls:
                                description: 'Whether to use TLS. The server''s certificate is not verified. Default: false.'
                                type: boolean
                            type: object
                          target:
                            description: |-
                              The output to check: `haproxy.cfg`, `map:NAME`, `file:NAME`, `cert:NAME`, `crt-list:NAME` or `rendering_error`.
                              `status:RESOURCE/NAMESPACE/NAME` and `resource:RESOURCE/NAMESPACE/NAME` are a status and an owned object as YAML,
                              and `statuses` and `resources` are all of them. These four also work with `jsonpath`.
                              Default: `haproxy.cfg`.
                            nullable: true
                            type: string
                          type:
                            description: The type of the assertion.
                            enum:
                            - haproxy_valid
                            - contains
                            - not_contains
                            - equals
                            - match_count
                            - match_order
                            - jsonpath
                            - deterministic
                            - request
                            type: string
                        required:
                        - type
                        type: object
                      type: array
                    currentConfig:
                      description: 'Not supported: no template function reads the deployed configuration, and a test that sets this field fails.'
                      nullable: true
                      type: string
                    description:
                      description: A human-readable description of the test.
                      nullable: true
                      type: string
                    extraContext:
                      description: Values to merge over the configuration's `extraContext` for this test.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    fixtures:
                      additionalProperties:
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      default: {}
                      description: The objects to render with, keyed by watched resource name. A missing `apiVersion` or `kind` is filled in.
                      type: object
                    httpResources:
                      description: |-
                        The content that `http.fetch` returns, regardless of `httpSources`. Tests never use the network, so reading any
                        other URL fails the render.
                      items:
                        description: The content of a URL in a test.
                        properties:
                          content:
                            description: The response body.
                            type: string
                          url:
                            description: The URL, which must match exactly.
                            type: string
                        required:
                        - content
                        - url
                        type: object
                      type: array
                    useDeploymentWatchScopes:
                      description: |-
                        Reject fixtures that are outside their watched resource's `namespaces`. By default fixtures may be in any
                        namespace, so that a library's tests pass whichever namespaces a configuration watches. Default: false.
                      type: boolean
                  type: object
                description: Template tests, keyed by name. All of them must pass before a new configuration is accepted.
                type: object
              validators:
                description: The plugins that validate the rendered output, and the files that each one validates.
                items:
                  description: Assigns files to a validator plugin. A plugin that validates the whole rendered output does not need `files`.
                  properties:
                    annotations:
                      description: 'The annotations of a route''s owner and Namespace that the route list has. A name may end with `*`. Default: none.'
                      items:
                        type: string
                      type: array
                    dataFiles:
                      description: Glob patterns for additional files that the plugin may read.
                      items:
                        type: string
                      type: array
                    exceptions:
                      description: The violations that are accepted. `haptic exceptions` prints the existing ones.
                      items:
                        description: |-
                          An accepted violation. It covers the violations that have all of its fields, and needs `object`, `host`, `section`
                          or `message`.
                        properties:
                          host:
                            description: The host of a route as the route has it, or `*` for a route without one.
                            minLength: 1
                            nullable: true
                            type: string
                          match:
                            description: The type, the path and the conditions of a route's match, such as `prefix /admin`.
                            nullable: true
                            pattern: ^(exact|prefix|begin|regex|any)( .*)?$
                            type: string
                          message:
                            description: The validator's whole message.
                            minLength: 1
                            nullable: true
                            type: string
                          object:
                            description: The object, such as `Ingress/shop/legacy`.
                            nullable: true
                            pattern: ^[A-Z][A-Za-z0-9]*/[a-z0-9-]*/[^/ ]+$
                            type: string
                          reason:
                            description: Why the exception exists.
                            minLength: 1
                            nullable: true
                            type: string
                          rule:
                            description: The name of the rule.
                            minLength: 1
                            nullable: true
                            type: string
                          section:
                            description: A section of haproxy.cfg, such as `backend legacy`.
                            minLength: 1
                            nullable: true
                            type: string
                          until:
                            description: 'Its last day in UTC, such as `2027-03-01`. Default: it does not end.'
                            nullable: true
                            pattern: ^[0-9]{4}-[0-9]{2}-[0-9]{2}$
                            type: string
                        type: object
                      type: array
                    files:
                      description: Glob patterns for the files to validate, such as `general/*.http`.
                      items:
                        type: string
                      type: array
                    labels:
                      description: 'The labels of a route''s owner and Namespace that the route list has. A name may end with `*`. Default: all.'
                      items:
                        type: string
                      nullable: true
                      type: array
                    mode:
                      description: |-
                        What the plugin's errors and failures do. `Enforce` blocks the output, and `Audit` reports them as warnings.
                        Default: Enforce.
                      enum:
                      - Enforce
                      - Audit
                      - DenyNew
                      type: string
                    plugin:
                      description: The name of the plugin. It must be listed in `plugins`.
                      maxLength: 253
                      minLength: 1
                      type: string
                    routes:
                      description: A version of the route list.
                      enum:
                      - v1
                      nullable: true
                      type: string
                    rules:
                      additionalProperties:
                        description: What the errors and failures of a validator do.
                        enum:
                        - Enforce
                        - Audit
                        - DenyNew
                        type: string
                      description: The modes of single rules, by name. A finding belongs to a rule if its message ends with `(rule NAME)`.
                      type: object
                    tests:
                      description: Manifests, with the rules that they violate. The load gate and `haptic validate` run them.
                      items:
                        description: Manifests, and the rules that they violate.
                        properties:
                          manifests:
                            description: All objects of the test, also an IngressClass or a Gateway.
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                          name:
                            description: 'The name in results. Default: its position.'
                            nullable: true
                            type: string
                          violates:
                            description: 'The names of all rules that they violate, in any mode. Default: none.'
                            items:
                              type: string
                            type: array
                        required:
                        - manifests
                        type: object
                      type: array
                  required:
                  - plugin
                  type: object
                maxItems: 256
                type: array
              watchedResources:
                additionalProperties:
                  description: A Kubernetes resource that the controller watches. Templates read it as `resources.NAME`.
                  properties:
                    addressList:
                      description: |-
                        The list in the status of these objects that gets the addresses of `controller.ingressStatus` while they are
                        served, such as `loadBalancer.ingress`. Its items have the field `ip` or `hostname`. Default: the list that a
                        bundled library names for the same resource, if any.
                      maxLength: 253
                      minLength: 1
                      nullable: true
                      pattern: ^[A-Za-z0-9]+(\.[A-Za-z0-9]+)*$
                      type: string
                    apiVersion:
                      description: The API group and version, such as `v1` or `networking.k8s.io/v1`. Set either this or `apiVersions`.
                      maxLength: 253
                      minLength: 1
                      nullable: true
                      type: string
                    apiVersions:
                      description: |-
                        Alternative API groups and versions of the same kind, in order of preference. The controller watches the first
                        one that the API server serves. Set either this or `apiVersion`.
                      items:
                        maxLength: 253
                        minLength: 1
                        type: string
                      maxItems: 8
                      minItems: 1
                      type: array
                    debounceInterval:
                      default: 100ms
                      description: |-
                        The window in which changes to this resource are batched. The first change is processed immediately. `0`
                        disables batching. Default: 100ms.
                      maxLength: 64
                      pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                      type: string
                    enableValidationWebhook:
                      description: 'Validate changes to these objects in the admission webhook. Ignored in standalone mode. Default: false.'
                      type: boolean
                    fieldSelector:
                      description: Watch only objects that match this field selector. Supports comma-separated `path=value` and `path!=value`.
                      maxLength: 4096
                      nullable: true
                      type: string
                    ignoreFields:
                      description: |-
                        JSONPath expressions for fields to remove before an object is stored, in addition to
                        `watchedResourcesIgnoreFields`.
                      items:
                        maxLength: 1024
                        minLength: 1
                        type: string
                      maxItems: 64
                      type: array
                    indexBy:
                      description: |-
                        JSONPath expressions that form the index key by which templates look up objects, one per key component. Default:
                        namespace and name.
                      items:
                        maxLength: 1024
                        minLength: 1
                        type: string
                      maxItems: 8
                      type: array
                    kind:
                      description: 'The kind, such as `Ingress`. Default: inferred from the plural name.'
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                    labelSelector:
                      description: |-
                        Watch only objects that match this label selector. Supports comma-separated `key=value`, `key==value`,
                        `key!=value`, `key`, `!key`, `key in (a,b)` and `key notin (a,b)`.
                      maxLength: 4096
                      nullable: true
                      type: string
                    lenientAdmission:
                      description: |-
                        For kinds that may be applied in any order, or belong to other controllers. The webhook then denies a write only
                        for errors of the object itself, and allows deletions. Writes are also allowed while no controller responds.
                        Default: every new error denies a write.
                      nullable: true
                      properties:
                        warnReasons:
                          description: |-
                            The reasons of errors that depend on other objects, such as `UnresolvedReference`. The webhook allows such a
                            write with a warning.
                          items:
                            maxLength: 128
                            minLength: 1
                            type: string
                          maxItems: 64
                          type: array
                      type: object
                    namespaces:
                      description: 'Watch only objects in these namespaces. Default: all namespaces.'
                      items:
                        maxLength: 63
                        minLength: 1
                        type: string
                      maxItems: 1024
                      type: array
                    onDemandAbove:
                      description: |-
                        With `store: full`, objects whose JSON is larger than this are cached as with `on-demand`. `indexBy` and
                        `fieldSelector` can then refer only to metadata and top-level fields. Ignored in standalone mode. Default: no limit.
                      maxLength: 32
                      nullable: true
                      pattern: '^(?:[0-9]+(?:\.[0-9]+)?(?: ?(?i:[kmgtpe]i?b?|b)|[eE][0-9]+)?)$'
                      x-kubernetes-int-or-string: true
                    optional:
                      description: |-
                        Allow the resource to be absent from the cluster. The controller starts to watch it when it appears. Default:
                        false.
                      type: boolean
                    resources:
                      description: The plural name of the resource, such as `ingresses`.
                      maxLength: 63
                      minLength: 1
                      type: string
                    retainOnCrdDeletion:
                      description: |-
                        For custom resources whose absence is unsafe, such as policies. Objects that are deleted together with their CRD
                        stay in use until they are created again, and the configuration is `Degraded` meanwhile. Needs `store: full`.
                        Ignored in standalone mode. Default: false.
                      type: boolean
                    status:
                      description: |-
                        Allow templates to write the status of these objects with `status()`. An empty value is enough if no other
                        controller writes to the same lists. Default: not allowed.
                      nullable: true
                      properties:
                        ownConditions:
                          description: Condition types that are removed when the templates no longer declare them. Other types are kept.
                          items:
                            maxLength: 316
                            minLength: 1
                            type: string
                          maxItems: 64
                          type: array
                        ownEntries:
                          description: Lists that several controllers share. The controller replaces and removes only its own entries in them.
                          items:
                            description: Identifies haptic's entries in a shared list.
                            properties:
                              field:
                                description: The field of an entry that names its controller, such as `controllerName`.
                                maxLength: 253
                                minLength: 1
                                type: string
                              list:
                                description: The name of the list, directly under `status`, such as `parents`.
                                maxLength: 253
                                minLength: 1
                                type: string
                              setting:
                                description: The key in `extraContext` that holds the value. Set either this or `value`.
                                maxLength: 253
                                minLength: 1
                                nullable: true
                                type: string
                              value:
                                description: The value of that field in haptic's entries. Set either this or `setting`.
                                maxLength: 253
                                minLength: 1
                                nullable: true
                                type: string
                            required:
                            - field
                            - list
                            type: object
                          maxItems: 16
                          type: array
                      type: object
                    store:
                      default: full
                      description: |-
                        How objects are cached. `full` keeps whole objects in memory. `on-demand` keeps only metadata and fetches an
                        object when a template reads it. Ignored in standalone mode. Default: full.
                      enum:
                      - full
                      - on-demand
                      type: string
                  required:
                  - resources
                  type: object
                  x-kubernetes-validations:
                  - message: exactly one of apiVersion and apiVersions must be set
                    rule: has(self.apiVersion) != has(self.apiVersions)
                description: The Kubernetes resources to watch, keyed by name. Templates read each one as `resources.NAME`.
                maxProperties: 256
                type: object
              watchedResourcesIgnoreFields:
                description: |-
                  JSONPath expressions for fields to remove from every watched object before it is stored.
                  `metadata.managedFields` and the last-applied-configuration annotation are always removed.
                items:
                  maxLength: 1024
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
            type: object
          status:
            default:
              observedGeneration: -1
            description: The observed state of the configuration.
            nullable: true
            properties:
              conditions:
                description: 'The current conditions: Accepted, Validated, Deployed, Degraded, Reconciling and Stalled.'
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              ingressAddresses:
                description: |-
                  The addresses that the controller has written to Ingress statuses and that may still be present there. A later
                  leader uses them to recognize its own entries.
                items:
                  type: string
                type: array
              observedGeneration:
                description: The `metadata.generation` that this status describes.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: HAProxyTemplateConfig
        type: object
    served: true
    storage: true
    subresources:
      status: {}
