//! Tests that HAProxy 3.4 decodes the output of the filter `header_block`.

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, get, on_haproxy};

/// The lengths around which HAProxy's integers grow to two and three bytes.
const LENGTHS: [usize; 7] = [0, 1, 239, 240, 2287, 2288, 3000];

const SNIPPET: &str = r#"  templateSnippets:
    frontend/40-headers:
      template: |
        {% macro sample(list) %}str({{ list | header_block }}),b64dec{% endmacro %}
        {% for length in LENGTHS %}
        http-after-response add-headers-bin {{ sample([["X-" ~ length, "v" * length], ["X-Last", length]]) }}
        {% endfor %}
        http-after-response add-headers-bin {{ sample([["x-set", "old"], ["x-gone", "1"], ["x-gone-too", "2"]]) }}
        http-after-response set-headers-bin {{ sample([["X-Set", " a\t\"%[b]\" ü "]]) }}
        http-after-response del-headers-bin {{ sample(["X-Gone", "x-gone-too"]) }}
        http-after-response set-headers-bin {{ sample([]) }}
        http-after-response del-headers-bin {{ sample([]) }}
"#;

async fn header_blocks(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.edit(
        CONFIG,
        "  templateSnippets:\n",
        &SNIPPET.replace("LENGTHS", &format!("{LENGTHS:?}")),
    )?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let response = get(shop.http(), "shop.localhost", "/").await?;
    let values = |name: &str| -> Vec<&str> {
        response
            .headers
            .iter()
            .filter(|(found, _)| found == name)
            .map(|(_, value)| value.as_str())
            .collect()
    };
    for length in LENGTHS {
        assert_eq!(values(&format!("x-{length}")), ["v".repeat(length)]);
    }
    assert_eq!(values("x-last"), LENGTHS.map(|length| length.to_string()));
    assert_eq!(values("x-set"), ["a\t\"%[b]\" ü"]);
    assert_eq!((values("x-gone").len(), values("x-gone-too").len()), (0, 0));
    Ok(())
}

on_haproxy!(header_blocks:
    #[ignore = "make test-proxy"]
    haproxy_adds_sets_and_deletes_the_encoded_headers = "3.4",
);
