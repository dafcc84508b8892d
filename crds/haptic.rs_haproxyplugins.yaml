# Generated from host/shared/api. Do not edit: run `make generate`.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: haproxyplugins.haptic.rs
spec:
  group: haptic.rs
  names:
    categories:
    - haptic
    kind: HAProxyPlugin
    plural: haproxyplugins
    shortNames:
    - hplug
    singular: haproxyplugin
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: Ready
      type: string
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .status.contracts
      name: Contracts
      type: string
    - jsonPath: .spec.failurePolicy
      name: Policy
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A WebAssembly component that validates rendered output, provides template filters or handles requests.
        properties:
          spec:
            description: A WebAssembly component that validates rendered output, provides template filters or handles requests.
            properties:
              compileTime:
                description: 'The CPU time that compiling the module may take, at most 1h. Default: 60s.'
                maxLength: 64
                nullable: true
                pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                type: string
              config:
                description: Plugin-specific configuration, which is passed to the plugin.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              cosignKey:
                description: A PEM-encoded cosign public key. If set, the OCI image must have a signature that this key verifies.
                nullable: true
                type: string
              failurePolicy:
                default: Fail
                description: |-
                  How to handle a plugin that fails to load or run. `Fail` blocks the change, and `Ignore` reports a warning and
                  continues without the plugin. Default: Fail.
                enum:
                - Fail
                - Ignore
                type: string
              limits:
                description: Resource limits for a single plugin call.
                properties:
                  memory:
                    description: 'The memory limit for one instance. Default: that of the module, or 64Mi.'
                    maxLength: 32
                    nullable: true
                    pattern: '^(?:[0-9]+(?:\.[0-9]+)?(?: ?(?i:[kmgtpe]i?b?|b)|[eE][0-9]+)?)$'
                    x-kubernetes-int-or-string: true
                  outputBytes:
                    description: 'The maximum size of the result of one call. Default: that of the module, or 1Mi.'
                    maxLength: 32
                    nullable: true
                    pattern: '^(?:[0-9]+(?:\.[0-9]+)?(?: ?(?i:[kmgtpe]i?b?|b)|[eE][0-9]+)?)$'
                    x-kubernetes-int-or-string: true
                  timeout:
                    description: 'The time limit for one call. Default: that of the module, or 100ms.'
                    maxLength: 64
                    nullable: true
                    pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                    type: string
                type: object
              module:
                description: The source of the component. Exactly one field must be set.
                properties:
                  builtin:
                    description: A plugin that ships with haptic.
                    nullable: true
                    properties:
                      name:
                        description: The name of the built-in plugin.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  configMap:
                    description: A key in a ConfigMap's `binaryData`.
                    nullable: true
                    properties:
                      key:
                        description: The key in `binaryData`. That of a data file can also be in `data`.
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: The name of the ConfigMap, in the same namespace.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - key
                    - name
                    type: object
                  file:
                    description: A file in the controller's file system.
                    nullable: true
                    properties:
                      path:
                        description: The path of the file, either absolute or relative to the manifest's directory.
                        maxLength: 4096
                        minLength: 1
                        type: string
                    required:
                    - path
                    type: object
                  http:
                    description: A file on an HTTP server.
                    nullable: true
                    properties:
                      url:
                        description: The `https://` or `http://` URL of the file.
                        maxLength: 2048
                        pattern: ^https?://
                        type: string
                    required:
                    - url
                    type: object
                  oci:
                    description: An artifact in an OCI registry.
                    nullable: true
                    properties:
                      image:
                        description: 'The image reference: registry, repository, and tag or digest.'
                        maxLength: 1024
                        minLength: 1
                        type: string
                      pullSecret:
                        description: The name of a `kubernetes.io/dockerconfigjson` Secret with registry credentials, in the same namespace.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                    required:
                    - image
                    type: object
                type: object
                x-kubernetes-validations:
                - message: exactly one of oci, http, configMap, file and builtin must be set
                  rule: '[has(self.oci), has(self.http), has(self.configMap), has(self.file), has(self.builtin)].filter(set, set).size() == 1'
              pure:
                description: 'Require the component to import nothing but haptic''s own interfaces. Default: false.'
                type: boolean
              request:
                description: |-
                  The limits and grants of a plugin that handles requests. If it is set and the plugin is not also a validator,
                  `failurePolicy` applies only to fetching the module. Any other error closes the routes that select the plugin.
                nullable: true
                properties:
                  bodyBytes:
                    default: 0
                    description: 'How many bytes of a request''s body the plugin reads, at most 4194304. Default: 0.'
                    format: int64
                    maximum: 4194304.0
                    minimum: 0.0
                    type: integer
                  data:
                    description: Read-only files of up to 100 MiB each, such as a database of countries.
                    items:
                      description: A file that a plugin can read while it handles requests.
                      properties:
                        configMap:
                          description: A key of a ConfigMap.
                          nullable: true
                          properties:
                            key:
                              description: The key in `binaryData`. That of a data file can also be in `data`.
                              maxLength: 253
                              minLength: 1
                              type: string
                            name:
                              description: The name of the ConfigMap, in the same namespace.
                              maxLength: 253
                              minLength: 1
                              type: string
                          required:
                          - key
                          - name
                          type: object
                        credentialsSecret:
                          description: |-
                            The name of a Secret in the same namespace with the credentials for `http`: `username` and `password`, or a
                            bearer `token`.
                          maxLength: 253
                          minLength: 1
                          nullable: true
                          type: string
                        entry:
                          description: 'The file in a `TarGzip` archive, by its path or the last parts of its path. Default: `name`.'
                          maxLength: 1024
                          minLength: 1
                          nullable: true
                          type: string
                        file:
                          description: A file in the controller's file system.
                          nullable: true
                          properties:
                            path:
                              description: The path of the file, either absolute or relative to the manifest's directory.
                              maxLength: 4096
                              minLength: 1
                              type: string
                          required:
                          - path
                          type: object
                        http:
                          description: A file on an HTTP server.
                          nullable: true
                          properties:
                            url:
                              description: The `https://` or `http://` URL of the file.
                              maxLength: 2048
                              pattern: ^https?://
                              type: string
                          required:
                          - url
                          type: object
                        name:
                          description: The name under which the plugin reads the file.
                          maxLength: 63
                          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                          type: string
                        oci:
                          description: An artifact in an OCI registry, one of whose layers is the file.
                          nullable: true
                          properties:
                            image:
                              description: 'The image reference: registry, repository, and tag or digest.'
                              maxLength: 1024
                              minLength: 1
                              type: string
                            pullSecret:
                              description: The name of a `kubernetes.io/dockerconfigjson` Secret with registry credentials, in the same namespace.
                              maxLength: 253
                              minLength: 1
                              nullable: true
                              type: string
                          required:
                          - image
                          type: object
                        refresh:
                          description: The interval at which `http` is downloaded again, at least 1s. It replaces `sha256`.
                          maxLength: 64
                          nullable: true
                          pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                          type: string
                        sha256:
                          description: The SHA-256 digest of the file before it is unpacked, as 64 lower-case hex digits.
                          nullable: true
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        unpack:
                          description: The format from which a data file is unpacked.
                          enum:
                          - Gzip
                          - TarGzip
                          nullable: true
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: exactly one of oci, http, configMap and file must be set
                        rule: '[has(self.oci), has(self.http), has(self.configMap), has(self.file)].filter(set, set).size() == 1'
                      - message: exactly one of sha256 and refresh must be set
                        rule: has(self.sha256) != has(self.refresh)
                      - message: refresh and credentialsSecret require a source of type http
                        rule: has(self.http) || !(has(self.refresh) || has(self.credentialsSecret))
                      - message: entry requires that unpack is TarGzip
                        rule: '!has(self.entry) || (has(self.unpack) && self.unpack == ''TarGzip'')'
                    maxItems: 8
                    type: array
                  grants:
                    default:
                      clock: false
                      random: false
                      secrets: []
                      urls: []
                    description: 'What the plugin may use besides the request. Default: nothing.'
                    properties:
                      clock:
                        default: false
                        description: 'Give the plugin the real time. Default: false.'
                        type: boolean
                      counters:
                        description: 'The number of series that the plugin''s counters may have in each namespace. Default: none.'
                        format: int32
                        maximum: 1000.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      logFields:
                        description: The fields that the plugin may set in the access log, where each is named `plugin_NAME`.
                        items:
                          maxLength: 32
                          pattern: ^[a-z][a-z0-9_]*$
                          type: string
                        maxItems: 8
                        type: array
                      random:
                        default: false
                        description: 'Declare that the plugin''s results depend on random numbers, which every request handler gets. Default: false.'
                        type: boolean
                      responses:
                        description: 'Let the plugin see the status and headers of responses, and edit or replace them. Default: false.'
                        type: boolean
                      secrets:
                        default: []
                        description: |-
                          The Secrets that the plugin may read, as `NAME` in the namespace of each policy that selects the plugin, or as
                          `NAMESPACE/NAME`.
                        items:
                          maxLength: 317
                          pattern: ^([a-z0-9-]+/)?[a-z0-9][a-z0-9.-]*$
                          type: string
                        maxItems: 16
                        type: array
                      state:
                        description: 'Give each policy values and counters that its instances share. Default: false.'
                        type: boolean
                      target:
                        description: 'Let the plugin replace the path and the query that the backend gets. Default: false.'
                        type: boolean
                      urls:
                        default: []
                        description: The prefixes of the URLs that the plugin may request, such as `https://auth.example/v1/`.
                        items:
                          maxLength: 2048
                          pattern: ^https?://[^/?#@ ]+(/[^?# ]*)?$
                          type: string
                        maxItems: 64
                        type: array
                    type: object
                  partialBody:
                    default: Reject
                    description: |-
                      How to handle a body that is longer than `bodyBytes`. `Reject` responds with 413, and `Inspect` passes its start
                      to the plugin. Default: Reject.
                    enum:
                    - Reject
                    - Inspect
                    type: string
                  timeout:
                    default: 100ms
                    description: 'The time limit for one request, including its time in the queue. At most 5s. Default: 100ms.'
                    maxLength: 64
                    pattern: ^(?:0|(?:[0-9]+(?:\.[0-9]+)? ?(?i:[nuµμm]s|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhdw]) ?)+)$
                    type: string
                type: object
              sha256:
                description: The SHA-256 digest of the component, as 64 lower-case hex digits. Required unless the module is `builtin`.
                nullable: true
                pattern: ^[0-9a-f]{64}$
                type: string
            required:
            - module
            type: object
            x-kubernetes-validations:
            - message: sha256 is required for every module that is not builtin
              rule: has(self.module.builtin) || has(self.sha256)
            - message: cosignKey requires a module of type oci
              rule: '!has(self.cosignKey) || has(self.module.oci)'
          status:
            description: The observed state of the plugin.
            nullable: true
            properties:
              conditions:
                description: 'The current conditions: Fetched, Verified, Compiled and Ready.'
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
              contracts:
                description: The plugin contracts that the component exports.
                items:
                  type: string
                type: array
              meanCallNanos:
                description: The mean duration of one call, in nanoseconds.
                format: int64
                nullable: true
                type: integer
              observedGeneration:
                description: The `metadata.generation` that this status describes.
                format: int64
                nullable: true
                type: integer
              sha256:
                description: The SHA-256 digest of the component in use.
                nullable: true
                type: string
              version:
                description: The version that the component in use states.
                nullable: true
                type: string
              witGeneration:
                description: The version of the WIT package that the component was built against.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: HAProxyPlugin
        type: object
    served: true
    storage: true
    subresources:
      status: {}
