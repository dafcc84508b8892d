//! Configures the loopback interface of a new network namespace through rtnetlink.

use std::{io, net::IpAddr, os::fd::OwnedFd};

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, recv, send, socket_with};

/// The index of `lo` in every network namespace.
const INDEX: u32 = 1;
/// The size of `struct nlmsghdr`.
const HEADER_BYTES: usize = 16;
const RTM_NEWLINK: u16 = 16;
const RTM_NEWADDR: u16 = 20;
const NLM_F_REQUEST_ACK: u16 = 0x5;
const NLM_F_CREATE_REPLACE: u16 = 0x500;
const IFF_UP: u32 = 1;
const IFA_LOCAL: u16 = 2;
const IFA_F_NODAD: u8 = 2;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;

/// Brings `lo` up and assigns the addresses to it.
pub(super) fn configure(addresses: impl IntoIterator<Item = IpAddr>) -> io::Result<()> {
    let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None)?;
    // `struct ifinfomsg`: the family and type, the index, the flags and the mask of the flags to change.
    request(
        &socket,
        RTM_NEWLINK,
        0,
        &[0, INDEX, IFF_UP, IFF_UP].map(u32::to_ne_bytes).concat(),
    )?;
    for address in addresses.into_iter().map(|address| address.to_canonical()) {
        let (family, length, octets) = match address {
            _ if address.is_loopback() => continue,
            IpAddr::V4(address) => (AF_INET, 4_u8, address.octets().to_vec()),
            IpAddr::V6(address) => (AF_INET6, 16, address.octets().to_vec()),
        };
        // `struct ifaddrmsg` and one attribute.
        let mut body = vec![family, length * 8, IFA_F_NODAD, 0];
        body.extend(INDEX.to_ne_bytes());
        body.extend([u16::from(length) + 4, IFA_LOCAL].map(u16::to_ne_bytes).concat());
        body.extend(octets);
        // An address that the kernel rejects, such as a multicast address, fails only the requests that need it.
        let _ = request(&socket, RTM_NEWADDR, NLM_F_CREATE_REPLACE, &body);
    }
    Ok(())
}

/// Sends one message and reads its acknowledgement.
fn request(socket: &OwnedFd, kind: u16, flags: u16, body: &[u8]) -> io::Result<()> {
    let length = u32::try_from(HEADER_BYTES + body.len()).map_err(io::Error::other)?;
    let mut message = length.to_ne_bytes().to_vec();
    message.extend([kind, flags | NLM_F_REQUEST_ACK].map(u16::to_ne_bytes).concat());
    message.resize(HEADER_BYTES, 0);
    message.extend(body);
    send(socket, &message, SendFlags::empty())?;
    // The reply is truncated after the error code, which follows its header.
    let mut reply = [0; HEADER_BYTES + 4];
    recv(socket, &mut reply, RecvFlags::empty())?;
    let [.., a, b, c, d] = reply;
    match i32::from_ne_bytes([a, b, c, d]) {
        0 => Ok(()),
        negative => Err(io::Error::from_raw_os_error(-negative)),
    }
}
