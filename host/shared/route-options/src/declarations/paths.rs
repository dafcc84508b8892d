//! The options for paths, hosts, redirects and fixed responses.

#[doc(hidden)]
#[macro_export]
macro_rules! paths {
    ($($earlier:tt)*) => {
        $crate::next_area! {
            $($earlier)*

            PathType(path_type: PathType) = "path-type" {
                access: None, scope: Ingress("the type of a match"), effect: Request, url: Ignored, neutral: Empty,
                needs: [],
                key: Some(NativeKey::words(
                    &[("prefix", "prefix"), ("exact", "exact"), ("begin", "begin"), ("regex", "regex")],
                    "Selects how `ImplementationSpecific` paths match: by whole elements (`prefix`, the default), \
                     exactly, as a string prefix (`begin`), or as a regular expression.",
                )),
            }
            IgnoreCase(ignore_case: IgnoreCase) = "ignore-case" {
                access: None, scope: Applied, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            RegexCase(regex_case: bool) = "regex-case" {
                access: None, scope: Applied, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            TrimPathSlash(trim_path_slash: bool) = "trim-path-slash" {
                access: None, scope: Applied, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            UseRegex(use_regex: bool) = "use-regex" {
                access: None, scope: Ingress("a match of the type RegularExpression"), effect: Request, url: Ignored,
                neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Reads every path of the Ingress as a case-insensitive regular expression, anchored at its \
                     start.",
                )),
            }
            RewriteTarget(rewrite_target: String) = "rewrite-target" {
                access: None, scope: Policy, effect: Backend, url: Read, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Location,
                    "Replaces the whole path. `$1` to `$9` are the groups of a regex path. A URL redirects with 302.",
                )),
            }
            RewriteOtherPathsOnly(rewrite_other_paths_only: bool) = "rewrite-other-paths-only" {
                access: None, scope: Applied, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            RewriteBelowPrefix(rewrite_below_prefix: bool) = "rewrite-below-prefix" {
                access: None, scope: Applied, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            ForwardedPrefix(forwarded_prefix: String) = "forwarded-prefix" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [RewriteTarget],
                key: None,
            }
            ReplaceMatch(replace_match: String) = "replace-match" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            ReplacePrefix(replace_prefix: String) = "replace-prefix" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::pattern(
                    "/[A-Za-z0-9._~!()*+,=:@/%-]{0,1023}",
                    "a path",
                    "Replaces the part of the path that the rule matched.",
                )),
            }
            ReplacePath(replace_path: Vec<Replacement>) = "replace-path" {
                access: None, scope: Policy, effect: Request, url: Read, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Replacements,
                    "Replaces the whole path if the regular expression matches it. The lines apply one after the \
                     other.",
                )),
            }
            PreservePath(preserve_path: bool) = "preserve-path" {
                access: None, scope: Policy, effect: Request, url: Read, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Sends the path to the backend as the client has spelt it, as signed S3 requests need. Routes and \
                     access control still use every reading.",
                )),
            }
            Redirect(redirect: String) = "redirect" {
                access: None, scope: Policy, effect: Request, url: Read, neutral: Empty, needs: [],
                key: Some(NativeKey::form(Form::Location, "Redirects every request.")),
            }
            RedirectCode(redirect_code: u16) = "redirect-code" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [Redirect],
                key: Some(NativeKey::new(syntaxes::REDIRECT_CODES, "The status of `redirect`. The default is 302.")),
            }
            RelativeRedirects(relative_redirects: bool) = "relative-redirects" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            AppRoot(app_root: String) = "app-root" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::pattern(
                    "/[!-#%-~]{1,1023}",
                    "a path other than /",
                    "Redirects the path `/` to this path with 302.",
                )),
            }
            HostAliases(host_aliases: Vec<String>) = "host-aliases" {
                access: None, scope: Ingress("spec.hostnames"), effect: Request, url: Ignored, neutral: Empty,
                needs: [],
                key: Some(NativeKey::form(Form::Hosts, "Serves the rules of the first host under these names too.")),
            }
            WwwRedirect(www_redirect: bool) = "www-redirect" {
                access: None, scope: Ingress("a route with a RequestRedirect"), effect: Request, url: Ignored,
                neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Redirects each host's counterpart with or without `www.` to the host.",
                )),
            }
            RedirectFrom(redirect_from: Vec<String>) = "redirect-from" {
                access: None, scope: Ingress("a route with a RequestRedirect"), effect: Request, url: Ignored,
                neutral: Empty, needs: [],
                key: Some(NativeKey::form(Form::Hosts, "Redirects these hosts to the first host of the Ingress.")),
            }
            RedirectFromCode(redirect_from_code: u16) = "redirect-from-code" {
                access: None, scope: Ingress("a route with a RequestRedirect"), effect: Request, url: Ignored,
                neutral: Empty, needs: [],
                key: Some(NativeKey::new(
                    syntaxes::REDIRECT_CODES,
                    "The status of `www-redirect` and `redirect-from`. The default is 308.",
                )),
            }
            HttpsRedirect(https_redirect: HttpsRedirect) = "https-redirect" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Empty, needs: [],
                inheritance: OuterIfTrue(HttpsRedirect),
                key: Some(NativeKey::new(
                    Syntax::TrueOrFalse,
                    "Redirects HTTP requests to HTTPS. The default is the setting `https_redirect`.",
                )),
            }
            HttpsRedirectCode(https_redirect_code: u64) = "https-redirect-code" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Number(308),
                needs: [HttpsRedirect],
                inheritance: OuterIfTrue(HttpsRedirect),
                key: Some(NativeKey::new(
                    syntaxes::REDIRECT_CODES,
                    "The status of the HTTPS redirect. The default is 308.",
                )),
            }
            HttpsRedirectPort(https_redirect_port: u64) = "https-redirect-port" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Empty, needs: [HttpsRedirect],
                inheritance: OuterIfTrue(HttpsRedirect),
                key: Some(NativeKey::form(
                    Form::Integer,
                    "The port in the HTTPS redirect. The default is the setting `public_https_port`.",
                ).min(1).max(65535)),
            }
            Hsts(hsts: String) = "hsts" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Text("false"), needs: [],
                inheritance: OuterUnlessNeutral,
                key: Some(NativeKey::pattern(
                    "false|max-age=[0-9]{1,10}(?:; ?includeSubDomains)?(?:; ?preload)?",
                    "false, or a header value such as max-age=31536000",
                    "Sets `Strict-Transport-Security` on HTTPS responses. The default is the setting `hsts`.",
                )),
            }
            HstsBehindProxy(hsts_behind_proxy: bool) = "hsts-behind-proxy" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            TlsPassthrough(tls_passthrough: bool) = "tls-passthrough" {
                access: None, scope: Ingress("a TLSRoute"), effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::new(
                    Syntax::TrueOrFalse,
                    "Passes TLS connections to the backend undecrypted. Requires the setting `tls_passthrough`.",
                ).may_reload()),
            }
            FixedResponseStatus(fixed_response_status: u16) = "fixed-response-status" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Integer,
                    "Responds with this status instead of the backend, after the access control. The default is 200 \
                     if `fixed-response-body` is set.",
                ).min(200).max(599)),
            }
            FixedResponseBody(fixed_response_body: String) = "fixed-response-body" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Body,
                    "The body of the fixed response, of up to 128 KiB. It has no variables.",
                )),
            }
            FixedResponseExempt(fixed_response_exempt: Vec<String>) = "fixed-response-exempt" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty,
                needs: [FixedResponseStatus, FixedResponseBody],
                key: Some(NativeKey::form(
                    Form::Networks,
                    "The clients that reach the backend instead of getting the fixed response.",
                )),
            }
            FixedResponseContentType(fixed_response_content_type: String) = "fixed-response-content-type" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Text,
                    "The `Content-Type` of the fixed response. The default is `text/plain; charset=utf-8`.",
                )),
            }
        }
    };
}
