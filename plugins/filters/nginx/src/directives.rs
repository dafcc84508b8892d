//! The classification of directives that are not translated.

use crate::{
    syntax::Directive,
    variables::{in_family, is_listed},
};

/// Logging, buffering and tuning, which change neither access nor content.
const NO_EFFECT: &str = "access_log aio aio_write client_body_buffer_size client_body_in_file_only \
    client_body_in_single_buffer client_body_temp_path client_header_buffer_size connection_pool_size directio \
    error_log grpc_buffer_size grpc_socket_keepalive http2_body_preread_size http2_chunk_size \
    http2_max_concurrent_streams http2_max_field_size http2_max_header_size http2_max_requests http2_push_preload \
    keepalive_disable keepalive_requests keepalive_time keepalive_timeout large_client_header_buffers lingering_close \
    lingering_time lingering_timeout log_not_found log_subrequest open_file_cache open_log_file_cache output_buffers \
    postpone_output proxy_buffer_size proxy_buffering proxy_buffers proxy_busy_buffers_size \
    proxy_headers_hash_bucket_size proxy_headers_hash_max_size proxy_http_version proxy_max_temp_file_size \
    proxy_pass_header proxy_request_buffering proxy_socket_keepalive proxy_ssl_session_reuse \
    proxy_temp_file_write_size proxy_temp_path request_pool_size reset_timedout_connection rewrite_log sendfile \
    sendfile_max_chunk server_tokens ssl_buffer_size ssl_session_cache ssl_session_timeout tcp_nodelay tcp_nopush \
    chunked_transfer_encoding uninitialized_variable_warn directio_alignment read_ahead send_lowat proxy_send_lowat \
    msie_padding msie_refresh keepalive_min_timeout http2_idle_timeout http2_recv_buffer_size http2_recv_timeout \
    http2_max_concurrent_pushes ssl_session_tickets ssl_prefer_server_ciphers ssl_stapling ssl_stapling_verify \
    subrequest_output_buffer_size types_hash_bucket_size types_hash_max_size limit_conn_log_level limit_req_log_level";
const NO_EFFECT_FAMILIES: &str = "open_file_cache_";

/// Features for which `off` is HAProxy's behaviour.
const OFF_BY_DEFAULT: &str = "autoindex brotli charset grpc_ssl_verify gzip modsecurity opentelemetry \
    opentracing proxy_cache proxy_cookie_domain proxy_cookie_flags proxy_cookie_path proxy_intercept_errors \
    proxy_redirect proxy_ssl_verify proxy_store ssl_early_data ssl_verify_client ssi";
/// Directives for which `off` keeps something from the backend or the client. For all others, it cannot restrict.
const RESTRICTING_IF_OFF: &str = "proxy_pass_request_body proxy_pass_request_headers";

/// Directives that have an effect, but cannot restrict access. Any directive that is not listed can.
const UNRESTRICTING: &str = "absolute_redirect add_after_body add_before_body add_header add_trailer addition_types \
    alias autoindex brotli charset charset_types client_body_timeout client_header_timeout client_max_body_size \
    default_type error_page etag expires grpc_connect_timeout grpc_hide_header grpc_intercept_errors \
    grpc_read_timeout grpc_send_timeout gunzip gzip http2_push if_modified_since index more_clear_headers \
    more_set_headers opentelemetry opentracing override_charset port_in_redirect proxy_cache proxy_connect_timeout \
    proxy_force_ranges proxy_hide_header proxy_ignore_client_abort proxy_ignore_headers proxy_intercept_errors \
    proxy_next_upstream proxy_no_cache proxy_read_timeout proxy_redirect proxy_send_timeout proxy_ssl_name \
    proxy_ssl_server_name recursive_error_pages resolver resolver_timeout root send_timeout server_name_in_redirect \
    source_charset sub_filter try_files types limit_rate limit_rate_after limit_conn_status limit_req_status max_ranges \
    proxy_limit_rate ssi subs_filter subs_filter_types";
const UNRESTRICTING_FAMILIES: &str = "autoindex_ brotli_ grpc_next_ gzip_ opentelemetry_ opentracing_ proxy_cache_ \
    proxy_cookie_ proxy_next_upstream_ sub_filter_";

/// Returns whether HAProxy needs nothing in place of the directive.
pub(crate) fn has_no_effect(directive: &Directive) -> bool {
    let name = directive.name.as_str();
    directive.block.is_none()
        && match (name, directive.words().as_slice()) {
            (_, []) => false,
            (_, ["off"]) if is_listed(OFF_BY_DEFAULT, name) => true,
            ("underscores_in_headers" | "proxy_pass_request_headers", ["on"]) => true,
            // Clients never connect through a Unix socket.
            ("allow" | "deny", ["unix:"]) => true,
            _ => is_listed(NO_EFFECT, name) || in_family(NO_EFFECT_FAMILIES, name),
        }
}

/// Returns whether skipping the directive, including its block, could let more requests through.
pub(crate) fn can_restrict(directive: &Directive) -> bool {
    let children = directive.children();
    match (directive.name.as_str(), &directive.block) {
        ("if", Some(_)) => children.iter().any(can_restrict),
        ("location", Some(_)) => {
            // A location that does not proxy hides its paths. A named location has no paths.
            let named = matches!(directive.words().as_slice(), [name] if name.starts_with('@'));
            let proxies =
                children.iter().any(is_backend_pass) && !children.iter().any(|child| child.name == "try_files");
            !(named || proxies)
                || children
                    .iter()
                    .any(|child| !is_backend_pass(child) && can_restrict(child))
        }
        ("types", _) => false,
        (_, Some(_)) => true,
        (name, None) if directive.words() == ["off"] => is_listed(RESTRICTING_IF_OFF, name),
        (name, None) => {
            !(has_no_effect(directive) || is_listed(UNRESTRICTING, name) || in_family(UNRESTRICTING_FAMILIES, name))
        }
    }
}

/// Returns whether the directive sends the request to the Ingress's backend.
pub(crate) fn is_backend_pass(directive: &Directive) -> bool {
    directive.name == "proxy_pass" && directive.block.is_none() && directive.arguments == ["http://upstream_balancer"]
}

/// Returns the message for a directive that has no translation.
pub(crate) fn unsupported(name: &str) -> &'static str {
    match name {
        "alias" | "autoindex" | "index" | "root" | "try_files" => {
            "HAProxy serves no static files; serve them from a Service"
        }
        "client_max_body_size" => "the directive is not supported; use the annotation `proxy-body-size`",
        "proxy_connect_timeout" => "the directive is not supported; use the annotation `proxy-connect-timeout`",
        "proxy_read_timeout" => "the directive is not supported; use the annotation `proxy-read-timeout`",
        "proxy_send_timeout" => "the directive is not supported; use the annotation `proxy-send-timeout`",
        _ if name.contains("_by_lua") => "Lua for nginx cannot run in HAProxy; move the logic to a template snippet",
        _ => "the directive is not supported; remove it, or replace it with an annotation or a template snippet",
    }
}
