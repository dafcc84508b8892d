//! A request handler that lets a service decide on each request. Its setting `mistake` enables one bug.

use std::{collections::BTreeMap, time::SystemTime};

use haptic_plugin_sdk::{
    Decision, Edits, HeaderEdit, HttpRequest, NoConfig, PluginError, Request, RequestHandler, Response, ResponseHead,
    secret,
};
use serde::Deserialize;

struct Guest {
    mistake: Option<Mistake>,
    seen: Vec<Vec<u8>>,
}

#[derive(Deserialize)]
struct Settings {
    mistake: Option<Mistake>,
    #[serde(default)]
    weight: i64,
    #[serde(flatten)]
    unknown: BTreeMap<String, bool>,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Mistake {
    ClockAtStart,
    IgnoreUnknownField,
    TrapOnSettings,
    TrapOnTarget,
    CopyHeader,
    FailOnHeader,
    TrapOnBody,
    TrapOnClaims,
    TrapOnSecret,
    TrapOnContext,
    FailOpen,
    CountCalls,
    Leak,
    Loop,
}

haptic_plugin_sdk::export! { request: Guest }

impl RequestHandler for Guest {
    type Config = NoConfig;
    type Settings = Settings;

    fn new(
        _: NoConfig,
        Settings {
            mistake,
            weight,
            unknown,
        }: Settings,
    ) -> Result<Self, String> {
        let has_clock = SystemTime::UNIX_EPOCH
            .elapsed()
            .is_ok_and(|since| since.as_secs() > 1_700_000_000);
        match (mistake, unknown.keys().next()) {
            (Some(Mistake::ClockAtStart), _) if !has_clock => Err("the licence is not valid yet".to_owned()),
            (Some(Mistake::TrapOnSettings), _) if weight < 0 => panic!("the weight is negative"),
            (_, Some(name)) if mistake != Some(Mistake::IgnoreUnknownField) => Err(format!("unknown field `{name}`")),
            _ => Ok(Self {
                mistake,
                seen: Vec::new(),
            }),
        }
    }

    fn handle(&mut self, request: &Request) -> Result<Decision, PluginError> {
        let user = request.header("x-user");
        let set_user = |value: &str| Edits {
            request: vec![HeaderEdit::set("x-user", value)],
            response: Vec::new(),
        };
        match self.mistake {
            Some(Mistake::TrapOnTarget) => assert!(request.target.starts_with('/')),
            Some(Mistake::CopyHeader) => return Ok(set_user(user.unwrap_or_default()).into()),
            Some(Mistake::FailOnHeader) => _ = user.ok_or_else(|| PluginError::new("no user"))?,
            Some(Mistake::TrapOnBody) => assert!(str::from_utf8(&request.body).is_ok()),
            Some(Mistake::TrapOnClaims) => {
                assert!(request.claims.as_ref().is_none_or(|claims| claims.contains_key("sub")));
            }
            Some(Mistake::TrapOnSecret) => assert!(secret("api/token").is_some()),
            Some(Mistake::CountCalls) => {
                self.seen.push(Vec::new());
                return Ok(set_user(&self.seen.len().to_string()).into());
            }
            Some(Mistake::Leak) => self.seen.push(vec![1; 512]),
            Some(Mistake::Loop) => while std::hint::black_box(true) {},
            _ => {}
        }
        let token = secret("api/token").ok_or_else(|| PluginError::new("no token"))?;
        match HttpRequest::new("POST", "https://auth.example/v1/check")
            .with_body(token)
            .send()
        {
            Ok(response) if response.status == 200 => Ok(set_user("known").into()),
            Ok(response) => Ok(Response::new(403).with_body(response.body).into()),
            Err(_) if self.mistake == Some(Mistake::FailOpen) => Ok(Decision::UNCHANGED),
            Err(error) => Err(error),
        }
    }

    fn has_response_phase(&self) -> bool {
        true
    }

    fn handle_response(&mut self, response: &ResponseHead) -> Result<Decision, PluginError> {
        assert!(self.mistake != Some(Mistake::TrapOnContext) || !response.context.is_empty());
        Ok(Decision::UNCHANGED)
    }
}
