# Generated from host/shared/api. Do not edit: run `make generate`.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: haproxytemplatelibraries.haptic.rs
spec:
  group: haptic.rs
  names:
    categories:
    - haptic
    kind: HAProxyTemplateLibrary
    plural: haproxytemplatelibraries
    shortNames:
    - htpllib
    singular: haproxytemplatelibrary
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.revision
      name: Revision
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A library of templates that several configurations can share.
        properties:
          spec:
            description: |-
              A template library that configurations reference by name and revision. Later libraries override earlier ones, and
              the configuration overrides all of them.
            properties:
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
              extraContext:
                description: Default values for `extraContext`. The configuration's `extraContext` is merged over them.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              extraContextSchema:
                description: An OpenAPI schema for each key of `extraContext` that the library reads. The load gate rejects other values.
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
                description: The template for `haproxy.cfg`, if this library provides it.
                nullable: true
                properties:
                  template:
                    description: The template source, in Jinja syntax.
                    type: string
                required:
                - template
                type: object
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
              minHAProxyVersion:
                description: |-
                  The oldest HAProxy version that this library supports, such as `3.2`. The load gate rejects an older one, and a
                  pod that runs one gets no configuration.
                nullable: true
                pattern: ^[0-9]{1,3}\.[0-9]{1,3}$
                type: string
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
              recommends:
                description: |-
                  What this library can also use. haptic loads it only if neither the configuration nor a library in its
                  `libraryRefs`, such as `base`, has a `haproxyConfig`.
                nullable: true
                properties:
                  libraries:
                    description: The names of libraries, in load order. Each must be bundled, or in the configuration's `libraryRefs`.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 64
                    type: array
                  plugins:
                    description: The names of built-in filter plugins.
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 64
                    type: array
                type: object
              requires:
                description: What this library needs. haptic loads it from its binary, unless the configuration lists it.
                nullable: true
                properties:
                  libraries:
                    description: The names of libraries, in load order. Each must be bundled, or in the configuration's `libraryRefs`.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 64
                    type: array
                  plugins:
                    description: The names of built-in filter plugins.
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 64
                    type: array
                type: object
              revision:
                description: The revision that configurations can pin in `libraryRefs`. Change it when a change to the library would break them.
                maxLength: 63
                minLength: 1
                type: string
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
                description: Tests for this library's templates, keyed by name.
                type: object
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
                description: The Kubernetes resources that this library's templates read as `resources.NAME`, keyed by name.
                maxProperties: 256
                type: object
            required:
            - revision
            type: object
          status:
            description: |-
              The progress of the library's newest change. A library has a status only while a configuration references it, and
              none if it has the name of a bundled one.
            nullable: true
            properties:
              conditions:
                description: 'The current conditions: Reconciling and Stalled.'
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
              observedGeneration:
                description: The `metadata.generation` that this status describes.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: HAProxyTemplateLibrary
        type: object
    served: true
    storage: true
    subresources:
      status: {}
