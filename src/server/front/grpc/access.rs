//! Checks who calls, and whether they may.
//!
//! This front end has no accounts. A broker checks the signature of a call, and the rights that the same request by
//! remoting needs.
//!
//! Invariant: a call is let in only after a broker said so, at most [`FRESH`] ago. Clients sign the time of their call,
//! to the second, so one answer serves many calls.

use std::collections::HashMap;
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use raftmq_client::{Ask, ClientError};
use raftmq_net::remoting::{RemotingCommand, frame};
use raftmq_protocol::code::{request, response};
use tokio::time::Instant;

use super::Front;
use super::call::Call;
use super::wire::{Code, Status};

/// For how long a broker's consent counts.
const FRESH: Duration = Duration::from_secs(5);
/// The most consents that are remembered.
const CONSENTS_MAX: usize = 100_000;
/// How the header begins with which clients sign.
const SCHEME: &str = "MQv2-HMAC-SHA1";

/// What a client signed a call with.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Signed {
    user: String,
    text: String,
    signature: String,
}

/// What a call is about, in the terms of remoting.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum About {
    Send(String),
    Consume { group: String, topic: String },
    Route(String),
}

/// The calls to which a broker consented a moment ago.
#[derive(Default)]
pub struct Consents(Mutex<HashMap<(Signed, About), Instant>>);

impl Signed {
    /// Reads the header `authorization`. `text` is what was signed, the header `x-mq-date-time`.
    pub fn read(authorization: &str, text: &str) -> Signed {
        let fields = authorization.trim().strip_prefix(SCHEME).unwrap_or_default();
        let mut signed = Signed { text: text.to_owned(), ..Signed::default() };
        for (name, value) in fields.split(',').filter_map(|field| field.trim().split_once('=')) {
            match name {
                // Some clients add a region behind the user.
                "Credential" => {
                    let user = value.split('/').next().unwrap_or_default();
                    user.clone_into(&mut signed.user);
                }
                "Signature" => value.clone_into(&mut signed.signature),
                _ => {}
            }
        }
        signed
    }
}

impl About {
    /// The remoting request that needs the same rights.
    fn to_remoting(&self) -> RemotingCommand {
        match self {
            About::Send(topic) => {
                RemotingCommand::request(request::SEND_MESSAGE_V2).with_ext("b", topic.as_str())
            }
            About::Consume { group, topic } => RemotingCommand::request(request::POP_MESSAGE)
                .with_ext("consumerGroup", group.as_str())
                .with_ext("topic", topic.as_str()),
            About::Route(topic) => RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC)
                .with_ext("topic", topic.as_str()),
        }
    }
}

impl Consents {
    fn has(&self, key: &(Signed, About)) -> bool {
        self.0.lock().get(key).is_some_and(|at| at.elapsed() < FRESH)
    }

    fn add(&self, key: (Signed, About)) {
        let mut consents = self.0.lock();
        if consents.len() >= CONSENTS_MAX {
            consents.retain(|_, at| at.elapsed() < FRESH);
            if consents.len() >= CONSENTS_MAX {
                consents.clear();
            }
        }
        consents.insert(key, Instant::now());
    }
}

impl Front {
    /// Lets a client send to a topic.
    pub(super) async fn may_send(&self, call: &Call, topic: &str) -> Result<(), Status> {
        self.admit(call, || About::Send(topic.to_owned())).await
    }

    /// Lets a client consume a topic as a member of a group.
    pub(super) async fn may_consume(
        &self,
        call: &Call,
        group: &str,
        topic: &str,
    ) -> Result<(), Status> {
        let about = || About::Consume { group: group.to_owned(), topic: topic.to_owned() };
        self.admit(call, about).await
    }

    /// Lets a client know where a topic's queues are.
    pub(super) async fn may_find(&self, call: &Call, topic: &str) -> Result<(), Status> {
        self.admit(call, || About::Route(topic.to_owned())).await
    }

    /// The client whose limits a call counts for at the brokers: a user, or an address where nobody has to sign.
    pub(super) fn client_of(&self, call: &Call) -> String {
        match self.signatures.are_required {
            true => call.signed.user.clone(),
            false => call.peer.ip().to_string(),
        }
    }

    async fn admit(&self, call: &Call, about: impl Fn() -> About) -> Result<(), Status> {
        if !self.signatures.are_required {
            return Ok(());
        }
        let Signed { user, text, signature } = &call.signed;
        if user.is_empty() || signature.is_empty() {
            let remark = "the call is not signed: give the client an access key and a secret key";
            return Err(Status::new(Code::Unauthorized, remark));
        }
        let key = (call.signed.clone(), about());
        if self.consents.has(&key) {
            return Ok(());
        }
        let mut checked = BytesMut::new();
        frame::encode(&key.1.to_remoting(), &mut checked);
        let ask = Ask::new(request::CHECK_ACCESS)
            .with("address", call.peer.ip())
            .with("user", user)
            .with("signedText", text)
            .with("signature", signature)
            .with_body(checked.freeze());
        let answer = self.gateway.ask_somebody(self.signatures.checked_by.as_deref(), &ask).await?;
        match answer.code() {
            response::SUCCESS => {
                self.consents.add(key);
                Ok(())
            }
            response::NO_PERMISSION => {
                let is_unknown = answer.text("isUnknown") == Some("true");
                let code = if is_unknown { Code::Unauthorized } else { Code::Forbidden };
                let ClientError::Refused { remark, .. } = answer.refusal() else {
                    return Err(Status::from(answer.refusal()));
                };
                Err(Status::new(code, remark))
            }
            _ => Err(Status::from(answer.refusal())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_has_a_user_and_a_signature() {
        let signed = |header| Signed::read(header, "20261221T010203Z");
        let whole = signed(
            "MQv2-HMAC-SHA1 Credential=ann/cn/Rocketmq, SignedHeaders=x-mq-date-time, Signature=AB12",
        );
        assert_eq!((&*whole.user, &*whole.signature), ("ann", "AB12"));
        assert_eq!(whole.text, "20261221T010203Z");
        let short = signed("MQv2-HMAC-SHA1 Credential=ann,Signature=ab12");
        assert_eq!((&*short.user, &*short.signature), ("ann", "ab12"));
        for bad in ["", "Basic YTpi", "MQv2-HMAC-SHA1", "MQv2-HMAC-SHA1 Credential"] {
            assert_eq!(signed(bad).user, "", "{bad}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_consent_is_forgotten() {
        let consents = Consents::default();
        let key = |topic: &str| (Signed::default(), About::Send(topic.to_owned()));
        consents.add(key("a"));
        assert!(consents.has(&key("a")) && !consents.has(&key("b")));
        tokio::time::advance(FRESH).await;
        assert!(!consents.has(&key("a")));
    }
}
