//! Lists the ways in which a browser's request reaches a proxy, with their headers.

/// The load generator's address, which is the trusted proxy.
pub(super) const TRUSTED_NETWORK: &str = "127.0.0.1/32";

/// The headers of a browser that follows a link.
const BROWSER_HEADERS: [&str; 14] = [
    "User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36",
    "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,image/apng,*/*;q=0.8",
    "Accept-Language: en-US,en;q=0.9",
    "Accept-Encoding: gzip, deflate, br, zstd",
    "Referer: https://www.example.com/products/42",
    "Cookie: session=3f9c2a7be1d04c58a6b0e7d2915c4f83; theme=dark; consent=necessary; _ga=GA1.1.1846203957.1767225600",
    r#"Sec-CH-UA: "Chromium";v="140", "Not=A?Brand";v="24", "Google Chrome";v="140""#,
    "Sec-CH-UA-Mobile: ?0",
    r#"Sec-CH-UA-Platform: "Linux""#,
    "Sec-Fetch-Dest: document",
    "Sec-Fetch-Mode: navigate",
    "Sec-Fetch-Site: same-site",
    "Upgrade-Insecure-Requests: 1",
    "Priority: u=0, i",
];
/// The headers that a load balancer adds. The address list allows this client.
const PROXY_HEADERS: [&str; 4] = [
    "X-Forwarded-For: 10.1.2.3",
    "X-Forwarded-Proto: https",
    "X-Forwarded-Port: 443",
    "X-Request-ID: 6f1c0d52-8a3e-4b79-9c45-2e7d1b0a93f8",
];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Variant {
    Direct,
    /// Behind a trusted proxy.
    Proxied,
}

// === impl Variant ===

impl Variant {
    pub(super) const ALL: [Self; 2] = [Self::Direct, Self::Proxied];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Proxied => "proxied",
        }
    }

    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Proxied => "behind a trusted proxy",
        }
    }

    /// Returns the headers of every request.
    pub(super) fn headers(self) -> impl Iterator<Item = &'static str> {
        BROWSER_HEADERS.into_iter().chain(self.proxy_headers().iter().copied())
    }

    /// Returns the headers that the trusted proxy adds, and that must reach the backend.
    pub(super) fn proxy_headers(self) -> &'static [&'static str] {
        match self {
            Self::Direct => &[],
            Self::Proxied => &PROXY_HEADERS,
        }
    }
}
