name: webhook-signature
language: rust
request:
  timeout: 2s
  bodyBytes: 1048576
  grants: {secrets: [webhooks], clock: true, responses: true, state: true, counters: 6}
