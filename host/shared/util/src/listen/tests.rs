#![allow(clippy::unwrap_used, reason = "tests")]

use std::net::IpAddr;

use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
};
use tokio::net::TcpStream;

use super::*;
use crate::Listener;

const ANY: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 0);

/// Connects from `ip` and asserts that the listener reports the client's own address.
async fn assert_accepts(listener: &TcpListener, ip: IpAddr) {
    let client = TcpStream::connect((ip, listener.local_addr().unwrap().port()))
        .await
        .unwrap();
    let (_, peer) = Listener::accept(listener).await.unwrap();
    assert_eq!(peer, client.local_addr().unwrap().to_string());
}

#[tokio::test]
async fn unspecified_ipv6_address_accepts_both_families_with_canonical_peers() {
    let listener = listen(ANY).await.unwrap();
    assert_accepts(&listener, Ipv4Addr::LOCALHOST.into()).await;
    assert_accepts(&listener, Ipv6Addr::LOCALHOST.into()).await;
}

#[tokio::test]
async fn port_that_is_taken_on_one_family_is_an_error() {
    for ip in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
        let holder = listen(SocketAddr::new(ip, 0)).await.unwrap();
        let error = listen(SocketAddr::new(ANY.ip(), holder.local_addr().unwrap().port()))
            .await
            .unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse, "{ip}");
    }
}

#[test]
fn falls_back_to_ipv4_on_a_kernel_without_ipv6() {
    let family = u64::from(libc::AF_INET6.cast_unsigned());
    let is_ipv6 = SeccompCondition::new(0, SeccompCmpArgLen::Dword, SeccompCmpOp::Eq, family).unwrap();
    let rules = [(libc::SYS_socket, vec![SeccompRule::new(vec![is_ipv6]).unwrap()])].into();
    let unsupported = SeccompAction::Errno(libc::EAFNOSUPPORT.cast_unsigned());
    let arch = std::env::consts::ARCH.try_into().unwrap();
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, unsupported, arch).unwrap();
    // The filter stays on its thread until that exits.
    let confined = std::thread::spawn(|| {
        seccompiler::apply_filter(&BpfProgram::try_from(filter).unwrap()).unwrap();
        tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()
            .unwrap()
            .block_on(async {
                let listener = listen(ANY).await.unwrap();
                assert_eq!(listener.local_addr().unwrap().ip(), Ipv4Addr::UNSPECIFIED);
                assert_accepts(&listener, Ipv4Addr::LOCALHOST.into()).await;
                let error = listen((Ipv6Addr::LOCALHOST, 0).into()).await.unwrap_err();
                assert_eq!(
                    error.raw_os_error(),
                    Some(libc::EAFNOSUPPORT),
                    "a specific address has no substitute"
                );
            });
    });
    confined.join().unwrap();
}
