//! A backend that pauses reading an upload is not taken for a lost one.

use std::time::Duration;

use anyhow::Result;
use haptic_e2e::{HaproxyBuild, Haptic, Shop, ingress, on_haproxy, service};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
    time::interval,
};

/// More than the socket buffers hold.
const UPLOAD_BYTES: usize = 32 << 20;
const PAUSE: Duration = Duration::from_secs(8);

async fn paused_upload(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let listener = TcpListener::bind((shop.address(40), 9100)).await?;
    shop.add_libraries(&["annotations"])?;
    shop.configure(&json!({ "lost_backend_seconds": 3 }))?;
    shop.apply(
        "slow",
        &[
            ingress("slow", "slow.test", "/", &[], "slow"),
            service("slow", listener.local_addr()?, None),
        ],
    )?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, vec![b'a'; UPLOAD_BYTES])?;
    let backend = async {
        let mut stream = listener.accept().await?.0;
        let mut reads = interval(PAUSE);
        for length in [1, UPLOAD_BYTES] {
            reads.tick().await;
            stream.read_exact(&mut vec![0; length]).await?;
        }
        stream
            .write_all(b"HTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n")
            .await?;
        anyhow::Ok(stream)
    };
    let arguments = ["--max-time", "60", "--upload-file", &file.path().to_string_lossy()];
    let upload = shop.curl("slow.test", "/file").header("Expect:").arguments(&arguments);
    assert_eq!(tokio::try_join!(upload.send(), backend)?.0.status, 201);
    Ok(())
}

on_haproxy!(paused_upload:
    #[ignore = "make test-proxy"] a_paused_upload_completes_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] a_paused_upload_completes_on_3_4 = "3.4",
);
