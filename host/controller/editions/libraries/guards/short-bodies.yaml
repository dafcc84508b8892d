# An HTTP/2 client can end its stream before the announced length. HAProxy 3.0 then keeps the HTTP/1 connection, on which the
# server reads the next request as the rest of the body. The current libraries prevent that in their backends.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: base
spec:
  revision: '1'
  templateSnippets:
    frontend/01-short-bodies:
      template: |
        # No request follows one whose body may end early.
        .if !version_atleast(3.2)
        http-request wait-for-body time 10s if { fc_http_major ge 2 } { method GET HEAD OPTIONS } { req.hdr_val(content-length) 1:8192 }
        http-request add-header Connection close if { fc_http_major ge 2 } !{ internal.htx.has_eom } { req.fhdr(content-length) -m found }
        .endif
    routed/98-short-bodies:
      template: |
        # That header does not cross a hop with HTTP/2, behind which these methods reuse a connection.
        .if !version_atleast(3.2)
        acl haptic_http2_hop var(txn.metered) -m found
        acl haptic_http2_hop req.fhdr(content-type) -m beg application/grpc application/connect+
        use_backend haptic-default if { fc_http_major ge 2 } { method GET HEAD OPTIONS } !{ internal.htx.has_eom } { req.fhdr(content-length) -m found } haptic_http2_hop
        .endif
