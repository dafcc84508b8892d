//! The options that imitate other controllers.

#[doc(hidden)]
#[macro_export]
macro_rules! controllers {
    ($($earlier:tt)*) => {
        $crate::next_area! {
            $($earlier)*

            LikeNginx(like_nginx: bool) = "like-nginx" {
                access: None, scope: Inherited, effect: Request, url: Read, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Handles URLs, forwarding headers and request bodies as ingress-nginx does. Needs the library \
                     `ingress-nginx`.",
                ).named("nginx-compatible")),
            }
            DefaultBackendForAll(default_backend_for_all: bool) = "default-backend-for-all" {
                access: None, scope: Applied, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            RedirectByOwnTls(redirect_by_own_tls: bool) = "redirect-by-own-tls" {
                access: None, scope: Applied, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            GlobalRules(global_rules: Vec<String>) = "global-rules" {
                access: None, scope: Applied, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            NginxServerSnippet = "nginx-server-snippet" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Lines,
                    "[nginx directives](../routing/annotations.md#nginx-snippets) for the server. Needs the plugin \
                     `nginx`.",
                ).closes_if_invalid()),
            }
            NginxLocationSnippet = "nginx-location-snippet" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Lines,
                    "[nginx directives](../routing/annotations.md#nginx-snippets) for the paths. Needs the plugin \
                     `nginx`.",
                ).closes_if_invalid()),
            }
            NginxAuthSnippet = "nginx-auth-snippet" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Lines,
                    "[nginx directives](../routing/annotations.md#nginx-snippets) for the request of `auth-url`. \
                     Needs the plugin `nginx`.",
                ).closes_if_invalid()),
            }
        }
    };
}
