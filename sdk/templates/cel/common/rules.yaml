# `haptic docs plugins/config-rules` describes the elements and their fields.
configRules:
  - name: checked-servers
    for: servers
    expression: "'check' in server.options"
    message: needs a health check
