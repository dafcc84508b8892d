//! The sandbox of the request host, applied to a thread of the test.

use std::{
    fs,
    io::{self, ErrorKind},
    net::{TcpListener, TcpStream, ToSocketAddrs as _},
    os::{
        fd::AsRawFd as _,
        unix::net::{UnixDatagram, UnixListener, UnixStream},
    },
    process::Command,
    thread,
};

use haptic_request_host::confine_thread;
use rustix::process::{getpid, test_kill_process};

#[test]
fn confined_thread_reaches_servers_but_no_key() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let key = directory.path().join("tls.key");
    let socket = directory.path().join("master.sock");
    fs::write(&key, "private")?;
    let open_key = fs::File::open(&key)?;
    let _master = UnixListener::bind(&socket)?;
    let server = TcpListener::bind("127.0.0.1:0")?;
    let address = server.local_addr()?;

    let confined = move || {
        let gaps = confine_thread();
        assert!(gaps.iter().all(|gap| gap.starts_with("Landlock")), "{gaps:?}");
        // A new thread inherits the sandbox.
        let attempts = thread::spawn(move || {
            if gaps.is_empty() {
                let key = key.display();
                let descriptor = format!("/proc/self/fd/{}", open_key.as_raw_fd());
                for path in [
                    key.to_string(),
                    format!("/proc/self/root{key}"),
                    descriptor,
                    "/proc/self/mem".into(),
                ] {
                    let error = fs::File::open(&path).err().map(|error| error.kind());
                    assert_eq!(error, Some(ErrorKind::PermissionDenied), "{path}");
                }
            }
            assert!(fs::write(&key, "changed").is_err());
            assert!(fs::remove_file(&key).is_err());
            assert!(UnixStream::connect(&socket).is_err());
            assert!(UnixDatagram::pair().is_err());
            assert!(Command::new("/bin/true").status().is_err());
            assert!(test_kill_process(getpid()).is_err());

            assert!(("localhost", 80).to_socket_addrs()?.next().is_some());
            TcpStream::connect(address).map(drop)
        });
        attempts.join()
    };
    thread::spawn(confined)
        .join()
        .and_then(|inner| inner)
        .expect("the assertions hold")
}
