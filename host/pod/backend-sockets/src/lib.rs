//! Makes the kernel give up on HAProxy's connections to backends that have stopped acknowledging data.
//!
//! HAProxy's `tcp-ut` sets the same socket option, but a server with it cannot be added at run time, and it also ends
//! uploads to a backend that pauses reading. Here, a socket has the option only while it retransmits.
//!
//! The sockets belong to HAProxy, so they are known only by number, and the system calls on them are unsafe.

use std::{collections::BTreeSet, fs, os::fd::RawFd};

use libc::{
    IPPROTO_TCP, SO_KEEPALIVE, SO_REUSEADDR, SOL_SOCKET, TCP_INFO, TCP_KEEPCNT, TCP_KEEPIDLE, TCP_KEEPINTVL,
    TCP_USER_TIMEOUT, c_int, socklen_t,
};

/// Keeps a step well below a millisecond.
const DESCRIPTORS_PER_STEP: RawFd = 512;
const IDLE_SECONDS: u32 = 3;
const ESTABLISHED: u8 = 1;
/// The peer has acknowledged the end of our output, and has not ended its own.
const FIN_WAIT_2: u8 = 5;

/// A repeated scan of all file descriptors of the process.
#[derive(Default)]
pub struct Scan {
    /// The descriptors below this one remain in the current round.
    remaining: RawFd,
    limited: BTreeSet<RawFd>,
}

impl Scan {
    /// Visits some descriptors. Returns whether the round has more.
    pub fn step(&mut self, timeout_ms: u32) -> bool {
        let end = if self.remaining == 0 {
            table_size().unwrap_or(0)
        } else {
            self.remaining
        };
        self.remaining = (end - DESCRIPTORS_PER_STEP).max(0);
        // The odd value tells this timeout from one that the configuration sets.
        let own = (timeout_ms | 1).to_ne_bytes();
        let unset = [0; 4];
        for socket in self.remaining..end {
            let timeout = || option(socket, IPPROTO_TCP, TCP_USER_TIMEOUT);
            // `tcp_info` starts with the state, the congestion state and the number of retransmissions.
            let info = if is_outgoing(socket) {
                option(socket, IPPROTO_TCP, TCP_INFO)
            } else {
                None
            };
            if info.is_some() && option(socket, SOL_SOCKET, SO_KEEPALIVE) == Some(unset) {
                probe_while_idle(socket, timeout_ms / 1000);
            }
            if matches!(info, Some([ESTABLISHED, _, 1..=u8::MAX, _])) {
                if timeout() == Some(unset) {
                    set_option(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, own);
                    self.limited.insert(socket);
                }
            } else if self.limited.remove(&socket) && timeout() == Some(own) {
                set_option(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, unset);
            }
        }
        self.remaining > 0
    }
}

/// Ends the input of a connection whose output has ended, as if the backend had closed it. The local port guards against
/// a descriptor that HAProxy has reused.
#[expect(unsafe_code, reason = "see the crate's documentation")]
pub fn end_input(socket: RawFd, local_port: u16) {
    // Both address families have the port after the family.
    let mut address = [0_u8; 4];
    let mut length: socklen_t = 4;
    // SAFETY: The kernel writes at most `length` bytes. It rejects a descriptor that is closed or no socket.
    let result = unsafe { libc::getsockname(socket, address.as_mut_ptr().cast(), &raw mut length) };
    let has_port = result == 0 && address[2..] == local_port.to_be_bytes();

    if has_port && matches!(option(socket, IPPROTO_TCP, TCP_INFO), Some([FIN_WAIT_2, ..])) {
        // SAFETY: The descriptor stays open, so HAProxy still owns and closes it.
        unsafe { libc::shutdown(socket, libc::SHUT_RD) };
    }
}

/// A client's connection inherits this option from its listener.
fn is_outgoing(socket: RawFd) -> bool {
    option(socket, SOL_SOCKET, SO_REUSEADDR) == Some([0; 4])
}

/// Detects a host that is lost after it has acknowledged the request.
fn probe_while_idle(socket: RawFd, seconds: u32) {
    for (name, value) in [(TCP_KEEPIDLE, IDLE_SECONDS), (TCP_KEEPINTVL, 1), (TCP_KEEPCNT, seconds)] {
        set_option(socket, IPPROTO_TCP, name, value.to_ne_bytes());
    }
    set_option(socket, SOL_SOCKET, SO_KEEPALIVE, 1_u32.to_ne_bytes());
}

fn table_size() -> Option<RawFd> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    status
        .lines()
        .find_map(|line| line.strip_prefix("FDSize:"))?
        .trim()
        .parse()
        .ok()
}

/// Reads the first four bytes of an option.
#[expect(unsafe_code, reason = "see the crate's documentation")]
fn option(socket: RawFd, level: c_int, name: c_int) -> Option<[u8; 4]> {
    let mut value: [u8; 4] = [0; 4];
    let mut length: socklen_t = 4;
    // SAFETY: The kernel writes at most `length` bytes. It rejects a descriptor that is closed or no socket.
    let result = unsafe { libc::getsockopt(socket, level, name, value.as_mut_ptr().cast(), &raw mut length) };
    (result == 0).then_some(value)
}

/// Another thread may have reused the descriptor meanwhile. These options end only a connection whose peer is silent.
#[expect(unsafe_code, reason = "see the crate's documentation")]
fn set_option(socket: RawFd, level: c_int, name: c_int, value: [u8; 4]) {
    // SAFETY: The kernel reads four bytes. It rejects a descriptor that is closed or no socket.
    unsafe { libc::setsockopt(socket, level, name, value.as_ptr().cast(), 4) };
}
