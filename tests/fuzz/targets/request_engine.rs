//! Routes and decides on arbitrary requests with arbitrary map values. The engine must not panic or loop, and no text may
//! end a header or a request line.

#![no_main]

use std::rc::Rc;

use request_engine::{
    passwords::{PasswordAttempt, PasswordVerdict, StoredHash, verify_quick},
    rates::{RateLimit, RateLimiter},
    *,
};

/// Every map has one value, for the keys of even length. Every service returns the request's own headers.
struct Maps<'a> {
    value: &'a str,
    headers: Vec<Field>,
}

libfuzzer_sys::fuzz_target!(|text: &str| {
    // HAProxy rejects these characters in a request.
    let text = text.replace(['\r', '\0'], "");
    let mut lines = text.splitn(4, '\n');
    let [parameters, target, value, headers] = [(); 4].map(|()| lines.next().unwrap_or_default());
    let target = format!("/{}", target.replace(' ', ""));
    let headers = Headers::parse(headers.as_bytes());
    let engine = Engine::new(EngineSettings {
        max_target_bytes: 1024,
        error_pages: vec![404],
        restores_nginx_paths: true,
        has_trusted_proxies: false,
        relays_forwarded_host: true,
        stages: request_engine::StageSettings::default(),
    });
    let maps = &mut Maps {
        value,
        headers: headers.to_fields(),
    };
    let target = target.as_bytes();
    for listener in [
        None,
        Some(Listener {
            socket: "s",
            server_name: None,
        }),
    ] {
        let method = Some(&b"GET"[..]);
        let host = b"a.test";
        let headers = headers.clone();
        let _ = engine.find_route(
            maps,
            &RouteQuery {
                method,
                target,
                headers,
                host,
                path: target,
                listener,
                found: None,
            },
        );
    }
    let request = Request {
        route: "a/b",
        parameters,
        backend: "web",
        listener: None,
        client: "10.0.0.1".parse().ok(),
        is_https: false,
        method: b"OPTIONS",
        target,
        sent_target: Some(value.as_bytes()).filter(|sent| sent.starts_with(b"/")),
        version: "1.1",
        host: b"a.test",
        headers: headers.clone(),
        forwarding: Forwarding {
            values: [value.as_bytes(); 8],
            earlier_addresses: value.as_bytes(),
            is_from_trusted_proxy: true,
        },
        body: BodyState::NONE,
        id: b"1",
        client_timeout_ms: 1,
    };
    let decision = engine.decide(maps, &request).expect("no service is pending");
    let _ = decision.response.edits_of_response(maps, 200, headers);
    // The route model keeps line breaks out of a target's own texts, but a client can escape them in its path.
    let breaks_line =
        |text: &[u8]| !parameters.contains(['%', '\\', '+']) && !parameters.contains("_add") && text.contains(&b'\n');
    match &decision.action {
        Action::Forward(forward) => {
            assert!(!forward.headers.added.iter().any(|(_, value)| breaks_line(value)));
            assert!(!forward.target.as_deref().is_some_and(breaks_line));
        }
        Action::Reply(reply) => {
            assert!(
                !decision
                    .response
                    .edits_of_reply(reply)
                    .added
                    .iter()
                    .any(|added| breaks_line(&added.1))
            )
        }
        Action::Close | Action::Upload { .. } => {}
    }
});

impl Environment for Maps<'_> {
    fn lookup(&mut self, _: MapName, key: &[u8]) -> Result<Option<Rc<str>>, Interrupt> {
        Ok(key.len().is_multiple_of(2).then(|| self.value.into()))
    }

    fn prefix_length(&mut self, _: &[u8], value: &str) -> Result<usize, Interrupt> {
        Ok(value.len())
    }

    /// A pattern of even length matches, and its first group is the subject.
    fn search(&mut self, _: &str, search: Search<'_>) -> Result<Option<GroupRanges>, Interrupt> {
        Ok(search
            .source()
            .len()
            .is_multiple_of(2)
            .then(|| vec![Some(0..search.subject.len()); 2]))
    }

    fn charge(&mut self, _: &str) -> Result<(), Interrupt> {
        Ok(())
    }

    fn draw(&mut self, limit: u64) -> u64 {
        limit - 1
    }

    fn mark(&mut self, _: &str) -> Result<String, Interrupt> {
        Ok("MARK".to_owned())
    }

    fn tls_session(&mut self) -> Result<Rc<TlsSession>, Interrupt> {
        Ok(Rc::new(TlsSession {
            is_verified_by_listener: true,
            ..TlsSession::default()
        }))
    }

    fn is_moved_path(&mut self) -> Result<bool, Interrupt> {
        Ok(true)
    }

    fn count_connection(&mut self, _: &str) -> Result<u64, Interrupt> {
        Ok(2)
    }

    fn admit(&mut self, limit: RateLimit<'_>) -> Result<bool, Interrupt> {
        Ok(RateLimiter::default().admit(limit, 1))
    }

    fn verify_password(&mut self, attempt: PasswordAttempt<'_>) -> Result<PasswordVerdict, Interrupt> {
        let is_valid = matches!(attempt.hash, StoredHash::Quick(hash) if verify_quick(hash, attempt.password));
        Ok(if is_valid {
            PasswordVerdict::Valid
        } else {
            PasswordVerdict::Invalid
        })
    }

    fn fetch(&mut self, request: &Subrequest) -> Result<Option<Rc<Subresponse>>, Interrupt> {
        let status = [200, 302, 401][request.target.len() % 3];
        Ok(Some(Rc::new(Subresponse {
            status,
            headers: self.headers.clone(),
            body: None,
            refusal: None,
        })))
    }

    fn run_checks(&mut self, _: CheckCall<'_>) -> Result<Option<Rc<CheckResult>>, Interrupt> {
        let edits = HeaderEdits {
            removed: vec![b"a".to_vec()],
            added: self.headers.clone(),
        };
        let path = (self.value.starts_with('/') && !self.value.contains('\n')).then(|| self.value.into());
        let target = request_engine::TargetEdit { path, query: None };
        Ok(Some(Rc::new(CheckResult::Continue {
            request: edits.clone(),
            response: edits,
            target,
        })))
    }

    fn inspect(&mut self, _: &[&str], _: &[u8], _: &Headers<'_>) -> Result<FirewallVerdict, Interrupt> {
        Ok(FirewallVerdict::Admitted)
    }
}
