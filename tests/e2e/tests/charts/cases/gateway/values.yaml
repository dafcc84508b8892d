# Gateway API, with the permissions for statuses and for Services in all namespaces.
gateway:
  enabled: true
  service:
    aliases: true
