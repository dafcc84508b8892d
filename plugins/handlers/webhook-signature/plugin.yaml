name: webhook-signature
language: rust
description: Verifies the signatures of GitHub's and Stripe's webhooks
request:
  timeout: 2s
  bodyBytes: 1048576
  grants: {secrets: [webhooks], clock: true, responses: true, state: true, counters: 6}
