# Generated from host/shared/api. Do not edit: run `make generate`.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: haproxycrtlistfiles.haptic.rs
spec:
  group: haptic.rs
  names:
    categories:
    - haptic
    kind: HAProxyCRTListFile
    plural: haproxycrtlistfiles
    shortNames:
    - hpcl
    singular: haproxycrtlistfile
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.checksum
      name: Checksum
      type: string
    - jsonPath: .status.conditions[?(@.type=='Synced')].status
      name: Synced
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A rendered crt-list file, published by the controller.
        properties:
          spec:
            description: A rendered crt-list file.
            properties:
              checksum:
                description: The SHA-256 digest of the content before compression.
                type: string
              compressed:
                description: 'Whether the content is zstd-compressed and base64-encoded. Default: false.'
                type: boolean
              entries:
                description: The content of the file, with one entry per line.
                type: string
              listName:
                description: The name of the crt-list in the configuration.
                type: string
              part:
                description: |-
                  The 1-based index of the part that this object holds. Concatenate all parts in order to get the full content.
                  Omitted if the content fits into one object.
                format: int32
                minimum: 1.0
                nullable: true
                type: integer
              parts:
                description: The total number of parts, if the content is split over several objects.
                format: int32
                minimum: 1.0
                nullable: true
                type: integer
              path:
                description: The path of the file, relative to the directory of `haproxy.cfg`.
                type: string
            required:
            - checksum
            - entries
            - listName
            - path
            type: object
          status:
            description: The deployment state of the file.
            nullable: true
            properties:
              conditions:
                description: The current conditions of the object.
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
              deployedToPods:
                description: The deployment state of each HAProxy pod.
                items:
                  description: The deployment state of one HAProxy pod.
                  properties:
                    appliedPlan:
                      description: The ID of the plan whose files are on the pod's disk.
                      nullable: true
                      type: string
                    consecutiveErrors:
                      default: 0
                      description: The number of consecutive failed deployments.
                      format: int64
                      minimum: 0.0
                      type: integer
                    deployedAt:
                      description: When the pod acknowledged the applied plan, in RFC 3339 format.
                      nullable: true
                      type: string
                    lastError:
                      description: The error message, if the last deployment failed.
                      nullable: true
                      type: string
                    lastErrorFirstSeenAt:
                      description: When `lastError` first occurred, in RFC 3339 format.
                      nullable: true
                      type: string
                    lastReloadAt:
                      description: When HAProxy was last reloaded, in RFC 3339 format.
                      nullable: true
                      type: string
                    mode:
                      description: 'How the last change was applied: `runtime`, `file_only` or `reload`.'
                      nullable: true
                      type: string
                    podName:
                      description: The name of the pod.
                      type: string
                    reloadReasons:
                      description: The reasons for the last reload.
                      items:
                        type: string
                      type: array
                    runningPlan:
                      description: The ID of the plan that the pod's HAProxy worker is running.
                      nullable: true
                      type: string
                  required:
                  - podName
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - podName
                x-kubernetes-list-type: map
              observedGeneration:
                description: The `metadata.generation` that this status describes.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: HAProxyCRTListFile
        type: object
    served: true
    storage: true
    subresources:
      status: {}
