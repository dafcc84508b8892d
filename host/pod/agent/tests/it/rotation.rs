//! Certificate rotation under load: no request fails, and the new certificates are used.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use haptic_agent_api::{AgentClient, ClientTimeouts};
use rustls::version::TLS13;
use tokio::task::JoinSet;

use crate::{
    authority::{Authority, Issued, Subject},
    common::until,
    service::{RawClient, Service, chain, credentials, http_get, identity},
};

/// Clients that send requests continuously. Half reuse their connection, and half open a new one each time.
struct LoadGenerator {
    stop: Arc<AtomicBool>,
    responses: Arc<AtomicUsize>,
    clients: JoinSet<Vec<String>>,
}

impl LoadGenerator {
    fn start(client: &(impl Fn() -> AgentClient + Clone + Send + Sync + 'static)) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let responses = Arc::new(AtomicUsize::new(0));
        let mut clients = JoinSet::new();
        for number in 0..4 {
            let make = client.clone();
            let stop = stop.clone();
            let responses = responses.clone();
            clients.spawn(async move {
                let mut failed = Vec::new();
                let mut client = make();
                while !stop.load(Ordering::Relaxed) {
                    match client.serving().await {
                        Ok(_) => {
                            responses.fetch_add(1, Ordering::Relaxed);
                        }
                        Err(error) => failed.push(format!("{error}: {:?}", std::error::Error::source(&error))),
                    }
                    if number % 2 == 0 {
                        client = make();
                    }
                }
                failed
            });
        }
        Self {
            stop,
            responses,
            clients,
        }
    }

    /// Waits for more successful requests, so that the previous change has been exercised by traffic.
    async fn wait_for_traffic(&self) {
        let goal = self.responses.load(Ordering::Relaxed) + 40;
        until("requests succeed", async || {
            self.responses.load(Ordering::Relaxed) >= goal
        })
        .await;
    }

    async fn finish(mut self) {
        self.stop.store(true, Ordering::Relaxed);
        let mut failed = Vec::new();
        while let Some(client) = self.clients.join_next().await {
            failed.extend(client.unwrap());
        }
        assert!(
            failed.is_empty(),
            "{} requests failed: {:#?}",
            failed.len(),
            &failed[..failed.len().min(5)]
        );
    }
}

/// Returns the certificate that the agent presents to a new client.
async fn presented_certificate(service: &Service, trusts: &str, controller: &Issued) -> Option<Vec<u8>> {
    let client = RawClient {
        trusts,
        presents: Some(controller),
        version: &TLS13,
    };
    let mut stream = service.raw(client).await.ok()?;
    // Only a client that the agent accepts gets a response.
    http_get(&mut stream, "/healthz")
        .await
        .ok()?
        .contains("200")
        .then_some(())?;
    Some(stream.get_ref().1.peer_certificates()?.first()?.to_vec())
}

async fn until_presented(service: &Service, agent: &Issued, trusts: &str, controller: &Issued) {
    let expected = chain(agent)[0].to_vec();
    until("the agent presents the new certificate", async || {
        presented_certificate(service, trusts, controller).await.as_ref() == Some(&expected)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn certificate_and_ca_rotation_under_load_fail_no_request() {
    let old = Authority::new("old CA").unwrap();
    let new = Authority::new("new CA").unwrap();
    let mut service = Service::with_ca(&old).await;
    let mut controller = old.issue(&Subject::controller()).unwrap();
    let identity = identity(&controller, old.pem());
    let address = service.address;
    let shared = identity.clone();
    let timeouts = ClientTimeouts {
        read: Duration::from_mins(1),
        ..ClientTimeouts::default()
    };
    let load = LoadGenerator::start(&move || AgentClient::tls_with_timeouts(address, shared.clone(), timeouts));
    load.wait_for_traffic().await;

    for _ in 0..3 {
        let agent = old.issue(&Subject::agent()).unwrap();
        service.volume.update(&agent, old.pem()).unwrap();
        until_presented(&service, &agent, old.pem(), &controller).await;
        controller = old.issue(&Subject::controller()).unwrap();
        identity.swap(&credentials(&controller, old.pem())).unwrap();
        load.wait_for_traffic().await;
    }

    // Rotate the CA: both sides trust both CAs, then each gets a new certificate, then the old CA is removed.
    let both = format!("{}{}", old.pem(), new.pem());
    identity.swap(&credentials(&controller, &both)).unwrap();
    let agent = new.issue(&Subject::agent()).unwrap();
    service.volume.update(&agent, &both).unwrap();
    until_presented(&service, &agent, new.pem(), &controller).await;
    load.wait_for_traffic().await;
    let outdated = controller;
    controller = new.issue(&Subject::controller()).unwrap();
    identity.swap(&credentials(&controller, new.pem())).unwrap();
    load.wait_for_traffic().await;
    let agent = new.issue(&Subject::agent()).unwrap();
    service.volume.update(&agent, new.pem()).unwrap();
    until_presented(&service, &agent, new.pem(), &controller).await;
    load.wait_for_traffic().await;

    load.finish().await;
    assert_eq!(
        presented_certificate(&service, new.pem(), &outdated).await,
        None,
        "the old CA is no longer trusted"
    );
    service.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn existing_connection_survives_certificate_rotation() {
    let ca = Authority::new("test CA").unwrap();
    let mut service = Service::with_ca(&ca).await;
    let controller = ca.issue(&Subject::controller()).unwrap();
    let client = RawClient {
        trusts: ca.pem(),
        presents: Some(&controller),
        version: &TLS13,
    };
    let mut connection = service.raw(client).await.unwrap();
    assert!(http_get(&mut connection, "/healthz").await.unwrap().contains("200"));

    let agent = ca.issue(&Subject::agent()).unwrap();
    service.volume.update(&agent, ca.pem()).unwrap();
    until_presented(&service, &agent, ca.pem(), &controller).await;
    assert!(
        http_get(&mut connection, "/healthz").await.unwrap().contains("200"),
        "the old connection still works"
    );
    service.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn existing_connection_is_closed_only_when_its_ca_is_removed() {
    let old = Authority::new("old CA").unwrap();
    let new = Authority::new("new CA").unwrap();
    let mut service = Service::with_ca(&old).await;
    let stolen = old.issue(&Subject::controller()).unwrap();
    let controller = new.issue(&Subject::controller()).unwrap();

    let both = format!("{}{}", old.pem(), new.pem());
    let agent = new.issue(&Subject::agent()).unwrap();
    service.volume.update(&agent, &both).unwrap();
    until_presented(&service, &agent, new.pem(), &controller).await;

    let client = |presents| RawClient {
        trusts: new.pem(),
        presents: Some(presents),
        version: &TLS13,
    };
    let mut revoked = service.raw(client(&stolen)).await.unwrap();
    let mut trusted = service.raw(client(&controller)).await.unwrap();
    assert!(http_get(&mut revoked, "/healthz").await.unwrap().contains("200"));

    let agent = new.issue(&Subject::agent()).unwrap();
    service.volume.update(&agent, new.pem()).unwrap();
    until_presented(&service, &agent, new.pem(), &controller).await;

    until("the revoked client gets no response", async || {
        http_get(&mut revoked, "/healthz").await.unwrap_or_default().is_empty()
    })
    .await;
    assert!(http_get(&mut trusted, "/healthz").await.unwrap().contains("200"));
    service.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test"]
async fn keeps_the_old_certificate_until_the_new_pair_is_complete() {
    let ca = Authority::new("test CA").unwrap();
    let mut service = Service::with_ca(&ca).await;
    let controller = ca.issue(&Subject::controller()).unwrap();
    let before = presented_certificate(&service, ca.pem(), &controller).await.unwrap();
    let agent = ca.issue(&Subject::agent()).unwrap();
    // The new certificate with a mismatched key, as seen between two file writes. Clients are still served.
    let other = ca.issue(&Subject::agent()).unwrap();
    service
        .volume
        .update(
            &Issued {
                key: other.key,
                ..agent.clone()
            },
            ca.pem(),
        )
        .unwrap();
    assert_eq!(
        presented_certificate(&service, ca.pem(), &controller).await,
        Some(before)
    );
    service.volume.update(&agent, ca.pem()).unwrap();
    until_presented(&service, &agent, ca.pem(), &controller).await;
    service.stop().await;
}
