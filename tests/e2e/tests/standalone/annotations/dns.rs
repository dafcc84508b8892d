//! A name server, so that no lookup leaves the test.

use std::{collections::BTreeMap, net::Ipv4Addr};

use tokio::net::UdpSocket;

const HEADER_BYTES: usize = 12;
const TYPE_A: [u8; 2] = [0, 1];
const NAME_ERROR: u8 = 3;

/// Answers with the address of the longest zone that contains the name.
pub(super) async fn serve(socket: UdpSocket, zones: BTreeMap<String, Ipv4Addr>) {
    let mut query = [0; 512];
    while let Ok((length, peer)) = socket.recv_from(&mut query).await {
        if let Some(response) = respond(&query[..length], &zones) {
            socket.send_to(&response, peer).await.ok();
        }
    }
}

fn respond(query: &[u8], zones: &BTreeMap<String, Ipv4Addr>) -> Option<Vec<u8>> {
    let mut name = String::new();
    let mut position = HEADER_BYTES;
    while let length @ 1.. = usize::from(*query.get(position)?) {
        name = format!(
            "{name}.{}",
            String::from_utf8_lossy(query.get(position + 1..=position + length)?)
        );
        position += length + 1;
    }
    // The name's final zero is followed by the type and the class.
    let question = query.get(HEADER_BYTES..position + 5)?;
    let zone = zones
        .iter()
        .filter(|(zone, _)| name.ends_with(&format!(".{zone}")))
        .max_by_key(|(zone, _)| zone.len());
    let address = zone
        .filter(|_| query[position + 1..position + 3] == TYPE_A)
        .map(|(_, address)| address.octets());
    let code = if zone.is_some() { 0 } else { NAME_ERROR };
    let header = [
        query[0],
        query[1],
        0x81,
        0x80 | code,
        0,
        1,
        0,
        u8::from(address.is_some()),
        0,
        0,
        0,
        0,
    ];
    let mut response = [&header, question].concat();
    if let Some(address) = address {
        // A pointer to the question's name, type A, class IN, 60 s to live, and four bytes of data.
        response.extend([0xC0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4].into_iter().chain(address));
    }
    Some(response)
}
