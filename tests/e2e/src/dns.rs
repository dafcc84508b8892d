//! A name server for the tests.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::Result;
use tokio::{net::UdpSocket, time::interval};

/// Answers A and AAAA queries by the name's first label. It answers in batches, so that responses take a while.
pub async fn serve_dns(socket: UdpSocket, records: Vec<(&str, IpAddr)>, queries: Arc<AtomicUsize>) -> Result<()> {
    let mut buffer = [0; 512];
    let mut batches = interval(Duration::from_millis(200));
    loop {
        batches.tick().await;
        while let Ok((_, peer)) = socket.try_recv_from(&mut buffer) {
            queries.fetch_add(1, Ordering::Relaxed);
            let end = 12 + buffer[12..].iter().take_while(|byte| **byte != 0).count() + 5;
            let label = &buffer[13..13 + usize::from(buffer[12])];
            let kind = buffer[end - 3];
            let mut response = [&buffer[..2], &[0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0], &buffer[12..end]].concat();
            for (_, address) in records.iter().filter(|(name, _)| name.as_bytes() == label) {
                let data = match (address, kind) {
                    (IpAddr::V4(address), 1) => address.octets().to_vec(),
                    (IpAddr::V6(address), 28) => address.octets().to_vec(),
                    _ => continue,
                };
                response[7] += 1;
                response.extend([0xc0, 12, 0, kind, 0, 1, 0, 0, 0, 30, 0, u8::try_from(data.len())?]);
                response.extend(data);
            }
            socket.send_to(&response, peer).await?;
        }
    }
}
