//! The options for limits on requests and responses.

#[doc(hidden)]
#[macro_export]
macro_rules! limits {
    ($($earlier:tt)*) => {
        $crate::next_area! {
            $($earlier)*

            MaxBodySize(max_body_size: u64) = "max-body-size" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Empty, needs: [],
                inheritance: Smallest,
                key: Some(NativeKey::form(Form::Size, "Rejects larger request bodies with 413. `0` is unlimited.")),
            }
            RequestBuffering(request_buffering: bool) = "request-buffering" {
                access: None, scope: Inherited, effect: Backend, url: Ignored, neutral: True, needs: [LikeNginx],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "With `nginx-compatible`, a chunked request body that fits into one buffer gets a \
                     `Content-Length`. `false` streams it.",
                )),
            }
            RateLimit(rate_limit: Vec<Rate>) = "rate-limit" {
                access: Limit, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Rates,
                    "Limits the requests of each client address, per Ingress and HAProxy pod. By default, a period's \
                     requests may all come at once.",
                )),
            }
            ConnectionLimit(connection_limit: u64) = "connection-limit" {
                access: Limit, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Integer,
                    "Limits the requests in progress of each client address, per Ingress and HAProxy pod.",
                ).max(1_000_000)),
            }
            LimitStatus(limit_status: u64) = "limit-status" {
                access: Limit, scope: Policy, effect: Request, url: Ignored, neutral: Empty,
                needs: [RateLimit, ConnectionLimit, SharedRateLimit],
                key: Some(NativeKey::form(
                    Form::Integer,
                    "The status for requests over a limit. The default is 429.",
                ).min(400).max(599)),
            }
            LimitExempt(limit_exempt: Vec<String>) = "limit-exempt" {
                access: Limit, scope: Policy, effect: Request, url: Ignored, neutral: Empty,
                needs: [RateLimit, ConnectionLimit, SharedRateLimit],
                key: Some(NativeKey::form(
                    Form::Networks,
                    "The clients to which `rate-limit` and `connection-limit` do not apply. `shared-rate-limit` has \
                     no exemptions.",
                )),
            }
            BandwidthLimit(bandwidth_limit: u64) = "bandwidth-limit" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Empty, needs: [],
                inheritance: Smallest,
                key: Some(NativeKey::form(
                    Form::Size,
                    "Limits each response to this many bytes per second.",
                ).max(1_073_741_824)),
            }
        }
    };
}
