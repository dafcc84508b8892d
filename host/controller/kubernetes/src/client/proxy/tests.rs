#![allow(clippy::unwrap_used, reason = "tests")]

use super::*;

fn select(server: &str, proxy_url: Option<&str>, variables: &[(&str, &str)]) -> Result<Option<String>, ConnectError> {
    let variable = |name: &str| {
        variables
            .iter()
            .find(|(key, _)| *key == name)
            .map(|(_, value)| (*value).to_owned())
    };
    let proxy = Proxy::select(&server.parse().unwrap(), proxy_url.map(str::to_owned), variable)?;
    Ok(proxy.map(|proxy| proxy.intercept.uri().host().unwrap().to_owned()))
}

#[test]
fn no_proxy_and_loopback_exclude_a_server() {
    for (server, no_proxy, proxied) in [
        ("https://api.example.com", "", true),
        ("https://api.example.com", "proxy,ample.com", true),
        ("https://api.example.com", "other, example.com", false),
        ("https://api.example.com", "*.example.com", false),
        ("https://api.example.com", "api.example.com:443", false),
        ("https://api.example.com:6443", "api.example.com:443", true),
        ("https://192.0.2.1:6443", "192.0.2.0/24", false),
        ("https://192.0.2.1:6443", "*", false),
        ("https://[2001:db8::443]", "2001:db8::443", false),
        ("https://[2001:db8::1]:6443", "[2001:db8::1]:6443", false),
        ("https://[2001:db8::1]:6443", "2001:db9::/32", true),
        ("https://localhost:6443", "", false),
        ("https://[::1]:6443", "", false),
        ("http://api.example.com", "", false),
    ] {
        let proxy = select(
            server,
            None,
            &[
                ("HTTPS_PROXY", ""),
                ("https_proxy", "proxy:3128"),
                ("no_proxy", no_proxy),
            ],
        );
        assert_eq!(
            proxy.unwrap().as_deref(),
            proxied.then_some("proxy"),
            "{server} with `{no_proxy}`"
        );
    }
}

#[test]
fn proxy_url_takes_precedence_over_the_environment() {
    let variables = [("HTTPS_PROXY", "http://other"), ("NO_PROXY", "*")];
    assert_eq!(
        select("https://localhost", Some("http://own"), &variables)
            .unwrap()
            .as_deref(),
        Some("own")
    );
}

#[test]
fn unsupported_proxy_is_an_error_without_its_password() {
    for url in [
        "https://user:hunter2@proxy",
        "ftp://user:hunter2@proxy",
        "socks5://user:hunter2@proxy",
    ] {
        let error = select("https://api.example.com", None, &[("HTTPS_PROXY", url)])
            .unwrap_err()
            .to_string();
        assert!(error.contains("HTTPS_PROXY") && !error.contains("hunter2"), "{error}");
    }
}
