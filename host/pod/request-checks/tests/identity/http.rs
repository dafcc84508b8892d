use haptic_request_checks::http::{HttpClient, is_allowed};

use crate::provider::Provider;

#[test]
fn a_prefix_covers_its_origin_and_whole_segments() {
    let prefixes = [
        "https://id.example/realms/shop/".to_owned(),
        "http://keys.example:8080".to_owned(),
    ];
    for url in [
        "https://ID.example:443/realms/shop",
        "https://id.example/realms/shop/a?b",
        "http://keys.example:8080/a",
    ] {
        assert!(is_allowed(&prefixes, url), "{url}");
    }
    for url in [
        "http://id.example/realms/shop",
        "https://id.example:8443/realms/shop",
        "https://id.example.other.example/realms/shop",
        "https://id.example@other.example/realms/shop",
        "https://user@id.example/realms/shop",
        "https://id.example/realms/shopping",
        "https://id.example/realms/shop/../admin",
        "https://id.example/realms/shop/%2e%2e/admin",
        "https://id.example/realms/shop/..%2Fadmin",
        "https://id.example/realms/shop/..;/admin",
        "https://id.example/realms/shop/%252E%252E/admin",
        "https://id.example/realms/shop\\..\\admin",
        "/realms/shop",
    ] {
        assert!(!is_allowed(&prefixes, url), "{url}");
    }
    for prefix in [
        "",
        "id.example",
        "ftp://id.example",
        "https://id.example/?a",
        "https://a:b@id.example",
    ] {
        assert!(HttpClient::new(&[prefix.to_owned()]).is_err(), "{prefix}");
    }
}

#[tokio::test]
async fn the_client_stays_within_its_prefixes_and_limits() {
    let provider = Provider::start().await;
    let url = |path: &str| format!("{}{path}", provider.url);
    let client = HttpClient::new(&[url("/redirect"), url("/large")]).unwrap();
    let send = async |method, path, headers| client.send(method, &url(path), &headers, Vec::new()).await;
    assert_eq!(send("GET", "/redirect", Vec::new()).await.unwrap().status, 307);
    assert!(send("GET", "/keys", Vec::new()).await.is_err());
    assert!(send("GET", "/large", Vec::new()).await.is_err());
    assert!(send("CONNECT", "/redirect", Vec::new()).await.is_err());
    assert!(
        send("GET", "/redirect", vec![("Host".to_owned(), b"other.example".to_vec())])
            .await
            .is_err()
    );
    assert!(
        send("GET", "/redirect", vec![("a".to_owned(), b"b\r\nc: d".to_vec())])
            .await
            .is_err()
    );
    assert_eq!((provider.requests("/redirect"), provider.requests("/keys")), (1, 0));
}
