# Generated from host/api. Do not edit: run `make bless`.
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
        description: What a controller reads, renders, validates and deploys.
        properties:
          spec:
            description: The whole configuration of one controller.
            properties:
              controller:
                default:
                  leaderElection:
                    enabled: true
                    leaseDuration: 30s
                    leaseName: haptic-leader
                    renewDeadline: 20s
                    retryPeriod: 5s
                description: The controller itself.
                properties:
                  compressionThreshold:
                    description: |-
                      Output larger than this is published compressed. Default: 1Mi; what does not fit into one object otherwise is
                      compressed in any case.
                    maxLength: 32
                    nullable: true
                    pattern: ^[0-9]+(\.[0-9]+)?(k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei|[eE][0-9]+)?$
                    x-kubernetes-int-or-string: true
                  ingressStatus:
                    description: 'What is written into the status of Ingresses that are served. Default: nothing. Not used without a cluster.'
                    nullable: true
                    properties:
                      addresses:
                        description: IP addresses and host names.
                        items:
                          maxLength: 253
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                      publishService:
                        description: |-
                          The Service in front of the HAProxy pods: its load balancer's addresses, else its `externalIPs`, else, unless it
                          waits for a load balancer, its `clusterIP`.
                        nullable: true
                        properties:
                          name:
                            description: The name of the Service.
                            maxLength: 253
                            minLength: 1
                            type: string
                          namespace:
                            description: 'Its namespace. Default: the namespace of this object.'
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
                      leaseDuration: 30s
                      leaseName: haptic-leader
                      renewDeadline: 20s
                      retryPeriod: 5s
                    description: Which of several controllers acts.
                    properties:
                      enabled:
                        default: true
                        description: 'Default: true.'
                        type: boolean
                      leaseDuration:
                        default: 30s
                        description: 'Default: 30s.'
                        maxLength: 64
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+)$
                        type: string
                      leaseName:
                        default: haptic-leader
                        description: 'The name of the Lease. Default: `haptic-leader`.'
                        type: string
                      renewDeadline:
                        default: 20s
                        description: 'Default: 20s.'
                        maxLength: 64
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+)$
                        type: string
                      retryPeriod:
                        default: 5s
                        description: 'Default: 5s.'
                        maxLength: 64
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+)$
                        type: string
                    type: object
                type: object
              credentialsSecretRef:
                description: |-
                  The Secret with the controller's client certificate, its key and the CA of the agents. Not used without a
                  cluster.
                nullable: true
                properties:
                  name:
                    description: The name of the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
                  namespace:
                    description: 'Its namespace. Default: the namespace of this object.'
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - name
                type: object
              crtLists:
                additionalProperties:
                  description: One template.
                  properties:
                    template:
                      description: Jinja text.
                      type: string
                  required:
                  - template
                  type: object
                description: Certificate lists by file name.
                type: object
              deployment:
                default:
                  deploymentTimeout: 1m30s
                  driftPreventionInterval: 1m
                  maxParallel: 0
                  minDeploymentInterval: 2s
                description: When and how output is brought to HAProxy.
                properties:
                  deploymentTimeout:
                    default: 1m30s
                    description: 'How long one pod may take before its deployment counts as failed and is tried again. Default: 90s; not 0.'
                    maxLength: 64
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+)$
                    type: string
                  driftPreventionInterval:
                    default: 1m
                    description: 'How often the state of the pods is compared with what they should have. Default: 60s; `0` = never.'
                    maxLength: 64
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+)$
                    type: string
                  maxParallel:
                    default: 0
                    description: 'At most so many pods at a time; 0 = all at once. Default: 0.'
                    format: uint32
                    minimum: 0.0
                    type: integer
                  minDeploymentInterval:
                    default: 2s
                    description: 'The least time between two reloads of one pod; changes at run time are never held back. Default: 2s.'
                    maxLength: 64
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+)$
                    type: string
                type: object
              extraContext:
                description: Values that templates read as `extra_context`, merged over those of the libraries.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              files:
                additionalProperties:
                  description: The template of a general file.
                  properties:
                    reloadOnChange:
                      description: |-
                        Apply a change of this file to the running HAProxy: at run time if it is used only as ACL patterns (`-f`),
                        otherwise by a reload. With false, the file is only written. Default: true.
                      nullable: true
                      type: boolean
                    template:
                      description: Jinja text.
                      type: string
                  required:
                  - template
                  type: object
                description: General files by file name.
                type: object
              haproxyConfig:
                description: The main configuration. It may come from a library.
                nullable: true
                properties:
                  template:
                    description: Jinja text.
                    type: string
                required:
                - template
                type: object
              libraryRefs:
                description: Libraries, the least important first; this object wins over all of them.
                items:
                  description: Names a library of the same namespace and pins its revision.
                  properties:
                    name:
                      description: The name of the `HAProxyTemplateLibrary`.
                      maxLength: 253
                      minLength: 1
                      type: string
                    revision:
                      description: 'The revision it must have. Default: whatever it has.'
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
                      description: 'The position of an entry matters, as for `map_reg`, `map_dom` and `map_sub`. Default: false.'
                      type: boolean
                    template:
                      description: Jinja text.
                      type: string
                  required:
                  - template
                  type: object
                description: Map files by file name.
                type: object
              plugins:
                description: The plugins that this configuration uses.
                items:
                  description: Names a plugin of the same namespace.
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
                description: The HAProxy pods, in the namespace of this object. Not used without a cluster.
                properties:
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: Labels and their values.
                    type: object
                type: object
              renderGate:
                default:
                  enabled: true
                  memory: 2Gi
                  timeout: 10s
                description: How rendered output is checked with `haproxy -c`.
                properties:
                  enabled:
                    default: true
                    description: 'Default: true.'
                    type: boolean
                  memory:
                    default: 2Gi
                    description: 'The address space that one check may use. Default: 2Gi; at least 64Mi.'
                    maxLength: 32
                    nullable: true
                    pattern: ^[0-9]+(\.[0-9]+)?(k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei|[eE][0-9]+)?$
                    x-kubernetes-int-or-string: true
                  timeout:
                    default: 10s
                    description: 'How long one check may take, whoever asks for it. Default: 10s; not 0.'
                    maxLength: 64
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+)$
                    type: string
                type: object
              sslCertificates:
                additionalProperties:
                  description: One template.
                  properties:
                    template:
                      description: Jinja text.
                      type: string
                  required:
                  - template
                  type: object
                description: Certificates by file name; each renders to PEM text.
                type: object
              templateSnippets:
                additionalProperties:
                  description: One template.
                  properties:
                    template:
                      description: Jinja text.
                      type: string
                  required:
                  - template
                  type: object
                description: Templates that others include, by name.
                type: object
              templating:
                default:
                  rawText: Refused
                  unitFailure: LeaveOut
                description: How templates are rendered.
                properties:
                  purePlugins:
                    description: 'Only plugins that import nothing but haptic''s own interfaces. Default: false.'
                    type: boolean
                  rawText:
                    default: Refused
                    description: 'Whether templates may print text of objects unescaped with `raw`. Default: Refused.'
                    enum:
                    - Refused
                    - Allowed
                    type: string
                  unitFailure:
                    default: LeaveOut
                    description: 'What becomes of an object whose template fails. Default: LeaveOut.'
                    enum:
                    - LeaveOut
                    - KeepLast
                    type: string
                type: object
              validationTests:
                additionalProperties:
                  description: 'One test. The test named `_global` is none: its fixtures and assertions are added to every other test.'
                  properties:
                    assertions:
                      default: []
                      description: What must be true of the render.
                      items:
                        description: One thing that must be true of the render.
                        properties:
                          description:
                            description: What it shows, for people.
                            nullable: true
                            type: string
                          expected:
                            description: The expected text (`equals`, `jsonpath`) or number (`match_count`).
                            x-kubernetes-preserve-unknown-fields: true
                          jsonpath:
                            description: A JSONPath expression over the template context, for `jsonpath`.
                            nullable: true
                            type: string
                          pattern:
                            description: A regular expression, for `contains`, `not_contains` and `match_count`.
                            nullable: true
                            type: string
                          patterns:
                            description: Regular expressions that must match in this order, for `match_order`.
                            items:
                              type: string
                            type: array
                          target:
                            description: |-
                              `haproxy.cfg`, `map:NAME`, `file:NAME`, `cert:NAME`, `crt-list:NAME` or `rendering_error`. Default:
                              `haproxy.cfg`.
                            nullable: true
                            type: string
                          type:
                            description: What is asserted.
                            enum:
                            - haproxy_valid
                            - contains
                            - not_contains
                            - equals
                            - match_count
                            - match_order
                            - jsonpath
                            - deterministic
                            type: string
                        required:
                        - type
                        type: object
                      type: array
                    currentConfig:
                      description: The configuration that is taken as the last deployed one.
                      nullable: true
                      type: string
                    description:
                      description: What the test shows, for people.
                      nullable: true
                      type: string
                    extraContext:
                      description: Values that are merged over the configuration's `extraContext` for this test.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    fixtures:
                      additionalProperties:
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      default: {}
                      description: Objects by the name of a watched resource. A missing `apiVersion` or `kind` is filled in.
                      type: object
                    httpResources:
                      description: What `http.fetch` answers; a URL that is missing here fails the test.
                      items:
                        description: One answer of `http.fetch`.
                        properties:
                          content:
                            description: The body of the answer.
                            type: string
                          url:
                            description: The exact URL.
                            type: string
                        required:
                        - content
                        - url
                        type: object
                      type: array
                    useDeploymentWatchScopes:
                      description: |-
                        Fixtures outside of a resource's `namespaces` are mistakes. Default: false, fixtures stand in any namespace, so that
                        the tests of a library hold wherever a configuration watches.
                      type: boolean
                  type: object
                description: Tests of the templates by name; all must pass before a new configuration is accepted.
                type: object
              validators:
                description: Which plugin checks which files.
                items:
                  description: Lets a plugin check files. A plugin that checks whole rendered output needs no `files`.
                  properties:
                    dataFiles:
                      description: Globs of the files that the plugin may read besides.
                      items:
                        type: string
                      type: array
                    files:
                      description: Globs of the files that are checked, such as `general/*.http`.
                      items:
                        type: string
                      type: array
                    plugin:
                      description: One of the names in `plugins`.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - plugin
                  type: object
                maxItems: 256
                type: array
              watchedResources:
                additionalProperties:
                  description: One kind of Kubernetes resource that templates read as `resources.NAME`.
                  properties:
                    apiVersion:
                      description: Group and version, such as `v1` or `networking.k8s.io/v1`.
                      maxLength: 253
                      minLength: 1
                      nullable: true
                      type: string
                    apiVersions:
                      description: Group and versions of the same kind in order of preference; the first one that is served is watched.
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
                        How long changes of this resource coalesce after a first one that passes at once. Default: 100ms; `0` = not
                        at all.
                      maxLength: 64
                      pattern: ^(0|([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+)$
                      type: string
                    enableValidationWebhook:
                      description: 'Changes of these objects are validated at admission. Default: false.'
                      type: boolean
                    fieldSelector:
                      description: 'Only objects whose fields have these values: `path=value` or `path!=value`, several with commas.'
                      maxLength: 4096
                      nullable: true
                      type: string
                    ignoreFields:
                      description: |-
                        JSONPath expressions of fields that are removed before an object is stored, besides those of
                        `watchedResourcesIgnoreFields`.
                      items:
                        maxLength: 1024
                        minLength: 1
                        type: string
                      maxItems: 64
                      type: array
                    indexBy:
                      description: |-
                        JSONPath expressions, one per component of the key under which templates find an object. Default: namespace
                        and name.
                      items:
                        maxLength: 1024
                        minLength: 1
                        type: string
                      maxItems: 8
                      type: array
                    kind:
                      description: 'The kind, such as `Ingress`. Default: found from the plural name.'
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                    labelSelector:
                      description: |-
                        Only objects with these labels: `key=value`, `key==value`, `key!=value`, `key`, `!key`, `key in (a,b)`,
                        `key notin (a,b)`, several with commas.
                      maxLength: 4096
                      nullable: true
                      type: string
                    namespaces:
                      description: 'Only objects of these namespaces. Default: all.'
                      items:
                        maxLength: 63
                        minLength: 1
                        type: string
                      maxItems: 1024
                      type: array
                    optional:
                      description: 'The kind may be missing from the cluster and may appear later. Default: false.'
                      type: boolean
                    resources:
                      description: The plural name of the resource, such as `ingresses`.
                      maxLength: 63
                      minLength: 1
                      type: string
                    store:
                      default: full
                      description: 'Whether whole objects are kept in memory. Default: full.'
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
                description: The resources that templates read, by the name under which they read them.
                maxProperties: 256
                type: object
              watchedResourcesIgnoreFields:
                description: |-
                  JSONPath expressions of fields that are removed from every object before it is stored.
                  `metadata.managedFields` and the last-applied annotation are always removed.
                items:
                  maxLength: 1024
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
            type: object
          status:
            description: What the controller found out about its configuration.
            nullable: true
            properties:
              conditions:
                description: What is true of the configuration now.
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
                  Addresses that were written into the status of Ingresses and may still stand there: a later leader knows by them
                  which entries are its own.
                items:
                  type: string
                type: array
              observedGeneration:
                description: The generation that this status speaks of.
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
