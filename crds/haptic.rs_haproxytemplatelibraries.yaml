# Generated from host/api. Do not edit: run `make bless`.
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
        description: Templates that configurations share.
        properties:
          spec:
            description: |-
              A library of templates that a configuration refers to by name and revision. Later libraries win over earlier
              ones, the configuration over all.
            properties:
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
              extraContext:
                description: Defaults of the configuration's `extraContext`, which is merged over them.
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
                description: The main configuration, for a library that brings it.
                nullable: true
                properties:
                  template:
                    description: Jinja text.
                    type: string
                required:
                - template
                type: object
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
              revision:
                description: The revision that configurations pin. A new text has a new revision.
                maxLength: 63
                minLength: 1
                type: string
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
                description: Tests of these templates by name.
                type: object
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
                description: The resources that the templates of this library read.
                maxProperties: 256
                type: object
            required:
            - revision
            type: object
          status:
            description: What the controller found out about a library.
            nullable: true
            properties:
              conditions:
                description: What is true of the library now.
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
                description: The generation that this status speaks of.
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
