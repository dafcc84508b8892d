# The part of the library `annotations` for address lists, authentication, client certificates and rate limits.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: route-access
spec:
  revision: "1"
  extraContext:
    request_checks:
      allowed_urls: []
      preload: true
    firewall_agents: {}
  extraContextSchema:
    request_checks:
      description: The settings for the checks of the request host.
      type: object
      properties:
        allowed_urls:
          description: The URL prefixes of the identity providers that `jwt` and `oidc` policies may use.
          type: array
          maxItems: 256
          items: {type: string, maxLength: 2048, pattern: "^https?://[^/?#@ ]+(/[^?# ]*)?$"}
        preload:
          description: Loads the rules for checks while no route has one. With `false`, the first check and the removal of the last reload HAProxy.
          type: boolean
    firewall_agents:
      description: The SPOE agents of web application firewalls, by name. The option `firewall` selects one of their applications.
      type: object
      propertyNames: {pattern: "^[a-z0-9][a-z0-9-]{0,31}$"}
      additionalProperties:
        type: object
        required: [address, applications]
        properties:
          address:
            description: The agent's IP address or name, with its port.
            type: string
            pattern: "^(?:[A-Za-z0-9.-]{1,253}|\\[[0-9A-Fa-f:.]{2,45}\\]):[0-9]{1,5}$"
          applications:
            description: The names of the agent's rule sets that routes may select.
            type: array
            minItems: 1
            items: {type: string, pattern: "^[a-z0-9][a-z0-9_-]{0,62}$"}
          timeout: {description: How long the agent may take for a request. The default is 2 s., type: string, format: haproxy-duration}
          partial_body:
            description: "`Reject` (the default) gives 413 for a body that does not fit into HAProxy's buffer. `Inspect` sends its start."
            type: string
            enum: [Reject, Inspect]
