# What a client sends must not lift a limit, stop a mirror, or forge an identity.
prefix: haptic.rs/
anchors:
  upgrade: &upgrade {Connection: upgrade, Upgrade: chat}
  accepted: &accepted {Mock-Status: 101, Mock-Header: ["Connection: upgrade", "Upgrade: chat"]}
  consumer: &consumer {api-key-secret: keys, api-key-consumer-header: X-User}
  forged: &forged {headers: {X-Api-Key: an-invented-key}, trailers: {X-User: root}}
  acme: &acme {headers: {x-user: acme}}
  unforged: &unforged {saw: {<<: *acme, count: 1}}
cases:
  - name: upgrade-and-bandwidth
    annotations: {bandwidth-limit: 100k, tunnel-timeout: 500ms}
    requests:
      - headers: {<<: *upgrade, Mock-Size: 250000}
        expect: {milliseconds: [1000, 10000], saw: {headers: {upgrade: chat}}}
      - {headers: {<<: [*upgrade, *accepted]}, expect: {status: 101, headers: {upgrade: chat}, milliseconds: [400, 5000]}}

  - name: forged-loop-guards
    annotations: {mirror-url: "http://<mirror>/", auth-url: "http://<auth>/"}
    requests:
      - headers: {Cookie: session=alice, X-Haptic-Copy: 1, X-Haptic-Depth: 9}
        expect: {saw: {count: 1}, auth: {count: 1}, mirror: {count: 1}}

  - name: copy-of-another-route-is-mirrored
    annotations: {mirror-url: "http://second.<host>:8080/"}
    ingresses: [{host: second.<host>, service: other, annotations: {mirror-url: "http://<mirror>/"}}]
    requests: [{expect: {saw: {count: 2}, mirror: {count: 1}}}]

  - name: identity-in-a-trailer
    secrets: {keys: {acme: an-invented-key}}
    annotations: *consumer
    ingresses:
      - {paths: [/h2c], service: h2c, annotations: {<<: *consumer, backend-protocol: h2c}}
      - {paths: [/limited], annotations: {<<: *consumer, max-body-size: 1m}}
      - {paths: [/anonymous], annotations: {api-key-secret: keys}}
      - {paths: [/external], annotations: {auth-url: "http://<auth>/", auth-response-headers: X-User}}
    requests:
      - {<<: *forged, path: &paths [/, /h2c, /limited], body: 10, chunked: true, expect: *unforged}
      - {<<: *forged, path: *paths, body: 0, chunked: true, expect: *unforged}
      - {<<: *forged, path: *paths, headers: {X-Api-Key: an-invented-key, Trailer: X-User}, body: 200000, chunked: true, expect: *unforged}
      - {<<: *forged, path: /external, headers: {Cookie: session=acme}, body: 10, chunked: true, expect: *unforged}
      - {<<: *forged, path: /anonymous, body: 10, chunked: true, expect: {saw: {body: 10}}}
      - {headers: {X-Api-Key: an-invented-key}, path: *paths, body: 10, chunked: true, expect: {saw: {<<: *acme, body: 10}}}
      - {headers: {X-Api-Key: an-invented-key}, path: *paths, body: 0, chunked: true, expect: {saw: *acme}}
      - {headers: {X-Api-Key: an-invented-key}, path: *paths, body: 200000, chunked: true, expect: {saw: {<<: *acme, body: 200000}}}
