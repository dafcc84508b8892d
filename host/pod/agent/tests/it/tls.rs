//! mTLS authentication, with real handshakes and every kind of invalid certificate on either side.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::{error::Error as _, io, net::SocketAddr, sync::Arc};

use haptic_agent::{
    Agent, AgentConfig, MAX_CONNECTIONS, RefreshOutcome, ServeError, ServerCertificates, TlsFilesError,
};
use haptic_agent_api::{
    AgentClient, ClientError, HandshakeError,
    tls::{CredentialsError, NotAfter},
};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rustls::{
    AlertDescription, CertificateError, ServerConfig,
    version::{TLS12, TLS13},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::{
    authority::{Authority, Issued, SecretVolume, Subject, Validity},
    common::{binary, until},
    service::{RawClient, Service, chain, controller_identity, files, http_get, identity, key},
};

fn test_ca() -> Authority {
    Authority::new("test CA").unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn controller_connects_to_an_agent_of_the_same_ca() {
    let ca = test_ca();
    let service = Service::with_ca(&ca).await;
    let client = service.client(controller_identity(&ca));
    for _ in 0..3 {
        assert_eq!(client.state(false).await.unwrap().applied_plan, None);
    }
    assert!(!client.ready().await.unwrap());
    service.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn the_key_exchange_with_an_agent_is_post_quantum() {
    let ca = test_ca();
    let service = Service::with_ca(&ca).await;
    let controller = ca.issue(&Subject::controller()).unwrap();
    let client = RawClient {
        trusts: ca.pem(),
        presents: Some(&controller),
        version: &TLS13,
    };

    let stream = service.raw(client).await.unwrap();
    let group = stream.get_ref().1.negotiated_key_exchange_group().unwrap();
    assert_eq!(group.name(), rustls::NamedGroup::X25519MLKEM768);
    service.stop().await;
}

/// Starts a server that presents the given certificate and accepts every client.
async fn imposter(pair: &Issued) -> SocketAddr {
    let provider = Arc::new(haptic_x509::crypto_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain(pair), key(pair))
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            // The client is expected to reject this server.
            let _ = acceptor.accept(stream).await;
        }
    });
    address
}

/// Returns the error with which a valid controller rejects a server that has this certificate.
async fn rejects_agent(ca: &Authority, subject: &Subject) -> HandshakeError {
    let address = imposter(&ca.issue(subject).unwrap()).await;
    handshake_error(
        AgentClient::tls(address, controller_identity(ca))
            .state(false)
            .await
            .unwrap_err(),
    )
}

fn handshake_error(error: ClientError) -> HandshakeError {
    assert!(error.is_unsent(), "{error}");
    match error {
        ClientError::Handshake { source, .. } => source,
        other => panic!("not a handshake error: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn controller_distinguishes_agent_certificate_errors() {
    let ca = test_ca();
    let error = rejects_agent(&ca, &Subject::agent().named("haptic-controller")).await;
    assert!(
        matches!(&error, HandshakeError::WrongIdentity { expected, presented }
            if expected == "haptic-agent" && presented == &["haptic-controller"]),
        "{error:?}"
    );
    // A controller certificate is never accepted as an agent certificate, even if its name matches.
    let error = rejects_agent(&ca, &Subject::agent().usable_for(&[ClientAuth])).await;
    assert!(matches!(error, HandshakeError::WrongPurpose), "{error:?}");
    let error = rejects_agent(&ca, &Subject::agent().usable_for(&[])).await;
    assert!(matches!(error, HandshakeError::WrongPurpose), "{error:?}");
    let error = rejects_agent(&ca, &Subject::agent().named("*.haptic-agent")).await;
    assert!(matches!(error, HandshakeError::WrongIdentity { .. }), "{error:?}");

    let error = rejects_agent(&ca, &Subject::agent().valid(Validity::Expired)).await;
    assert!(matches!(error, HandshakeError::AgentExpired { .. }), "{error:?}");
    assert!(error.to_string().contains("2020-02-29T00:00:00Z"), "{error}");
    let error = rejects_agent(&ca, &Subject::agent().valid(Validity::NotYet)).await;
    assert!(matches!(error, HandshakeError::Untrusted { .. }), "{error:?}");

    for other in [test_ca(), Authority::new("another CA").unwrap()] {
        let address = imposter(&other.issue(&Subject::agent()).unwrap()).await;
        let error = AgentClient::tls(address, controller_identity(&ca))
            .state(false)
            .await
            .unwrap_err();
        let error = handshake_error(error);
        assert!(
            matches!(&error, HandshakeError::Untrusted { source: rustls::Error::InvalidCertificate(reason) }
                if *reason == CertificateError::UnknownIssuer),
            "{error:?}"
        );
    }
}

/// Returns the error that a controller with this certificate gets from a valid agent.
async fn rejected_by_agent(service: &Service, pair: &Issued, trusts: &Authority) -> HandshakeError {
    handshake_error(
        service
            .client(identity(pair, trusts.pem()))
            .state(false)
            .await
            .unwrap_err(),
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn controller_reports_why_the_agent_rejected_it() {
    let ca = test_ca();
    let service = Service::with_ca(&ca).await;
    let rejection = async |subject: Subject| rejected_by_agent(&service, &ca.issue(&subject).unwrap(), &ca).await;

    let error = rejection(Subject::controller().named("somebody")).await;
    assert!(
        matches!(
            error,
            HandshakeError::RejectedByAgent {
                alert: AlertDescription::BadCertificate
            }
        ),
        "{error:?}"
    );
    let error = rejection(Subject::controller().valid(Validity::Expired)).await;
    assert!(matches!(error, HandshakeError::ControllerExpired { .. }), "{error:?}");
    assert!(error.to_string().contains("2020-02-29T00:00:00Z"), "{error}");

    // The first CA has the same name as the trusted one, like a CA that was recreated.
    for other in [test_ca(), Authority::new("another CA").unwrap()] {
        let untrusted = other.issue(&Subject::controller()).unwrap();
        let error = rejected_by_agent(&service, &untrusted, &ca).await;
        assert!(
            matches!(
                error,
                HandshakeError::RejectedByAgent {
                    alert: AlertDescription::UnknownCA
                }
            ),
            "{error:?}"
        );
    }
}

/// Returns the TLS alert that the agent sends to a plain rustls client.
async fn alert(service: &Service, client: RawClient<'_>) -> AlertDescription {
    let outcome = match service.raw(client).await {
        Ok(mut stream) => http_get(&mut stream, "/healthz").await,
        Err(error) => Err(error),
    };
    let error = outcome.expect_err("the agent rejects this client");
    let reason = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match reason {
        Some(rustls::Error::AlertReceived(alert)) => *alert,
        _ => panic!("no alert: {error:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn agent_rejects_clients_with_wrong_identity_or_tls_version() {
    let ca = test_ca();
    let service = Service::with_ca(&ca).await;
    let controller = ca.issue(&Subject::controller()).unwrap();
    let valid = RawClient {
        trusts: ca.pem(),
        presents: Some(&controller),
        version: &TLS13,
    };
    assert_eq!(
        alert(
            &service,
            RawClient {
                trusts: ca.pem(),
                presents: None,
                version: &TLS13
            }
        )
        .await,
        AlertDescription::CertificateRequired
    );
    assert_eq!(
        alert(
            &service,
            RawClient {
                version: &TLS12,
                ..valid
            }
        )
        .await,
        AlertDescription::ProtocolVersion
    );
    // An agent certificate is never accepted as a controller certificate, even if its name matches.
    let wrong = [
        (Subject::agent(), AlertDescription::UnsupportedCertificate),
        (
            Subject::controller().usable_for(&[ServerAuth]),
            AlertDescription::UnsupportedCertificate,
        ),
        (
            Subject::controller().usable_for(&[]),
            AlertDescription::UnsupportedCertificate,
        ),
        (
            Subject::agent().usable_for(&[ServerAuth, ClientAuth]),
            AlertDescription::BadCertificate,
        ),
    ];
    for (subject, expected) in wrong {
        let pair = ca.issue(&subject).unwrap();
        assert_eq!(
            alert(
                &service,
                RawClient {
                    presents: Some(&pair),
                    ..valid
                }
            )
            .await,
            expected,
            "{subject:?}"
        );
    }

    let mut stream = service.raw(valid).await.unwrap();
    let response = http_get(&mut stream, "/healthz").await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn non_tls_peers_and_closed_ports_are_errors() {
    let ca = test_ca();
    let service = Service::with_ca(&ca).await;
    let mut plain = TcpStream::connect(service.address).await.unwrap();
    plain
        .write_all(b"GET /v1/state HTTP/1.1\r\nHost: agent\r\n\r\n")
        .await
        .unwrap();
    let mut response = Vec::new();
    plain.read_to_end(&mut response).await.unwrap();
    assert!(
        !response.windows(4).any(|bytes| bytes == b"HTTP"),
        "no HTTP without TLS: {response:?}"
    );

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
        }
    });
    let error = AgentClient::tls(address, controller_identity(&ca))
        .state(false)
        .await
        .unwrap_err();
    assert!(matches!(handshake_error(error), HandshakeError::Protocol { .. }));

    // The socket reserves the port without listening on it.
    let reserved = tokio::net::TcpSocket::new_v4().unwrap();
    reserved.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let closed = reserved.local_addr().unwrap();
    let error = AgentClient::tls(closed, controller_identity(&ca))
        .state(false)
        .await
        .unwrap_err();
    assert!(matches!(&error, ClientError::Connect { source, .. } if source.kind() == io::ErrorKind::ConnectionRefused));
    assert!(error.is_unsent());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn idle_unauthenticated_connections_do_not_lock_out_the_controller() {
    let ca = test_ca();
    let service = Service::with_ca(&ca).await;
    let mut idle = Vec::new();
    for number in 0..3 * MAX_CONNECTIONS {
        let mut stream = TcpStream::connect(service.address).await.unwrap();
        if number % 2 == 0 {
            // The start of a TLS record that is never completed.
            stream.write_all(&[22, 3, 1, 2, 0, 1]).await.unwrap();
        }
        idle.push(stream);
    }
    let client = service.client(controller_identity(&ca));
    client.state(false).await.unwrap();
    // The newest connections displaced the oldest ones.
    assert_eq!(idle[0].read(&mut [0; 1]).await.unwrap(), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn a_client_survives_the_restart_of_its_agent() {
    let ca = test_ca();
    let service = Service::with_ca(&ca).await;
    let client = service.client(controller_identity(&ca));
    client.state(false).await.unwrap();
    let address = service.address;
    service.stop().await;
    let error = client.state(false).await.unwrap_err();
    assert!(matches!(error, ClientError::Connect { .. }), "{error:?}");
    let again = Service::start(&ca.issue(&Subject::agent()).unwrap(), ca.pem(), address).await;
    client.state(false).await.unwrap();
    again.stop().await;
}

#[test]
#[ignore = "make test"]
fn agent_does_not_start_with_an_invalid_certificate() {
    let ca = test_ca();
    let directory = tempfile::tempdir().unwrap();
    let controller = "haptic-controller".parse::<haptic_agent_api::tls::PeerName>().unwrap();
    let mut number = 0;
    let mut rejection = |pair: &Issued, client_ca: &str| {
        number += 1;
        let volume = SecretVolume::mount(&directory.path().join(number.to_string()), pair, client_ca).unwrap();
        let error = ServerCertificates::load(files(&volume), controller.clone()).unwrap_err();
        let TlsFilesError::Content { path, source } = error else {
            panic!("{error:?}")
        };
        (path.file_name().unwrap().to_str().unwrap().to_owned(), source)
    };
    let valid = ca.issue(&Subject::agent()).unwrap();
    let (file, error) = rejection(
        &ca.issue(&Subject::agent().usable_for(&[ClientAuth])).unwrap(),
        ca.pem(),
    );
    assert!(
        file == "tls.crt" && matches!(error, CredentialsError::Purpose { server: true }),
        "{file}: {error}"
    );
    let (file, error) = rejection(
        &ca.issue(&Subject::agent().named("haptic-controller")).unwrap(),
        ca.pem(),
    );
    assert!(
        file == "tls.crt" && matches!(error, CredentialsError::OtherSide { .. }),
        "{file}: {error}"
    );
    let other_key = Issued {
        key: ca.issue(&Subject::agent()).unwrap().key,
        ..valid.clone()
    };
    let (file, error) = rejection(&other_key, ca.pem());
    assert!(
        file == "tls.key" && matches!(error, CredentialsError::Pair { .. }),
        "{file}: {error}"
    );
    let half = Issued {
        certificate: valid.certificate[..valid.certificate.len() / 2].to_owned(),
        ..valid.clone()
    };
    let (file, error) = rejection(&half, ca.pem());
    assert!(
        file == "tls.crt" && matches!(error, CredentialsError::Pem { .. }),
        "{file}: {error}"
    );
    let (file, error) = rejection(&valid, "");
    assert!(
        file == "ca.crt" && matches!(error, CredentialsError::Empty { .. }),
        "{file}: {error}"
    );

    let volume = SecretVolume::mount(&directory.path().join("right"), &valid, ca.pem()).unwrap();
    let loaded = ServerCertificates::load(files(&volume), controller.clone()).unwrap();
    let never: NotAfter = loaded.not_after();
    assert_eq!(never.to_string(), "4096-01-01T00:00:00Z");
    std::fs::remove_file(volume.path("tls.key")).unwrap();
    let error = ServerCertificates::load(files(&volume), controller).unwrap_err();
    assert!(
        error.to_string().contains("tls.key") && error.source().is_some(),
        "{error}"
    );
}

#[test]
#[ignore = "make test"]
fn invalid_files_keep_the_current_certificate_and_valid_ones_replace_it() {
    let ca = test_ca();
    let directory = tempfile::tempdir().unwrap();
    let first = ca.issue(&Subject::agent()).unwrap();
    let second = ca.issue(&Subject::agent()).unwrap();
    let mut volume = SecretVolume::mount(directory.path(), &first, ca.pem()).unwrap();
    let served = ServerCertificates::load(files(&volume), "haptic-controller".parse().unwrap()).unwrap();
    assert_eq!(served.refresh(), RefreshOutcome::Unchanged);

    let mixed = Issued {
        key: first.key.clone(),
        ..second.clone()
    };
    let half = Issued {
        key: second.key[..second.key.len() / 2].to_owned(),
        ..second.clone()
    };
    let wrong_usage = Subject::agent().usable_for(&[ClientAuth]);
    for broken in [mixed, half, ca.issue(&wrong_usage).unwrap()] {
        volume.update(&broken, ca.pem()).unwrap();
        assert_eq!(
            (served.refresh(), served.refresh()),
            (RefreshOutcome::Rejected, RefreshOutcome::Rejected)
        );
    }
    std::fs::rename(volume.path("..data"), volume.path("..gone")).unwrap();
    assert_eq!(served.refresh(), RefreshOutcome::Rejected);
    std::fs::rename(volume.path("..gone"), volume.path("..data")).unwrap();

    volume.update(&second, ca.pem()).unwrap();
    assert_eq!(
        (served.refresh(), served.refresh()),
        (RefreshOutcome::Reloaded, RefreshOutcome::Unchanged)
    );
    // Reverting to an earlier certificate also counts as a change.
    volume.update(&first, ca.pem()).unwrap();
    assert_eq!(served.refresh(), RefreshOutcome::Reloaded);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn without_tls_only_loopback_is_served() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let config = AgentConfig::new(&path("base"), &path("state"), &path("run"), binary("3.4"));
    let (agent, task) = Agent::open(config).await.unwrap();
    let shutdown = CancellationToken::new();
    let work = tokio::spawn(task.run(shutdown.clone()));
    let everywhere = TcpListener::bind("0.0.0.0:0").await.unwrap();
    let rejection = agent.serve_loopback(everywhere, shutdown.clone()).await;
    assert!(
        matches!(rejection, Err(ServeError::NotLoopback { .. })),
        "{rejection:?}"
    );

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server_shutdown = shutdown.clone();
    let server = tokio::spawn(async move { agent.serve_loopback(listener, server_shutdown).await });
    until("the API responds on loopback", async || {
        let Ok(mut stream) = TcpStream::connect(address).await else {
            return false;
        };
        stream
            .write_all(b"GET /v1/state?plan=0 HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
            .await
            .unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response.starts_with("HTTP/1.1 200")
    })
    .await;
    shutdown.cancel();
    server.await.unwrap().unwrap();
    work.await.unwrap().unwrap();
}
