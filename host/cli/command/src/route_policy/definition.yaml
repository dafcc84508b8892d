# The CRD of RoutePolicy without the fields for the options, which `fields.rs` adds to `spec`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: routepolicies.haptic.rs
  labels: {gateway.networking.k8s.io/policy: Inherited}
spec:
  group: haptic.rs
  scope: Namespaced
  names:
    kind: RoutePolicy
    plural: routepolicies
    singular: routepolicy
    shortNames: [hpol]
    categories: [haptic]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      # A column shows the first match, so `Problem` is the one that covers all targets.
      additionalPrinterColumns:
        - {name: Kind, type: string, jsonPath: ".spec.targetRefs[*].kind"}
        - {name: Target, type: string, jsonPath: ".spec.targetRefs[*].name"}
        - {name: Accepted, type: string, jsonPath: ".status.ancestors[*].conditions[?(@.type=='Accepted')].status"}
        - {name: Problem, type: string, jsonPath: ".status.ancestors[*].conditions[?(@.status=='False')].reason"}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: Access control, limits and other options for the routes of a Gateway, a listener, a route, a rule or an Ingress.
          type: object
          required: [spec]
          properties:
            spec:
              description: The targets, and one field for each `haptic.rs/` annotation.
              type: object
              properties:
                targetRefs:
                  description: >-
                    Up to 16 objects in this namespace to which the policy applies. A policy that routes name in an `ExtensionRef`
                    filter needs none.
                  type: array
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    properties:
                      group:
                        description: The API group of the target. The value is one of gateway.networking.k8s.io, networking.k8s.io.
                        type: string
                      kind:
                        description: >-
                          The kind of the target. The value is one of Gateway, ListenerSet, HTTPRoute, GRPCRoute, TLSRoute, TCPRoute, Ingress.
                        type: string
                      name: {description: The name of the target., type: string}
                      sectionName:
                        description: Limits the policy to the listener or the rule of this name.
                        type: string
            status:
              description: The state of the policy, as Gateway API's `PolicyStatus`.
              type: object
              properties:
                ancestors:
                  description: One entry for each target, and for each route that names the policy in an `ExtensionRef` filter.
                  type: array
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [ancestorRef, controllerName]
                    properties:
                      ancestorRef:
                        description: The object that this entry is about.
                        type: object
                        required: [name]
                        properties:
                          group: {description: The API group of the object., type: string}
                          kind: {description: The kind of the object., type: string}
                          namespace: {description: The namespace of the object., type: string}
                          name: {description: The name of the object., type: string}
                          sectionName: {description: The name of the listener or the rule., type: string}
                          port: {description: The port of the listener., type: integer, format: int32}
                      controllerName: {description: The controller that wrote this entry., type: string}
                      conditions:
                        description: The conditions `Accepted` and `ResolvedRefs`.
                        type: array
                        x-kubernetes-list-type: map
                        x-kubernetes-list-map-keys: [type]
                        items:
                          type: object
                          required: [type, status, reason, message, lastTransitionTime]
                          properties:
                            type: {description: The type of the condition., type: string}
                            status: {description: Whether the condition holds., type: string, enum: ["True", "False", Unknown]}
                            reason: {description: The cause in one word., type: string}
                            message: {description: The cause in a sentence., type: string}
                            observedGeneration: {description: The generation of the policy., type: integer, format: int64}
                            lastTransitionTime: {description: When the status last changed., type: string, format: date-time}
