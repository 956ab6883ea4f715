//! Maps broker errors to the status codes of the gRPC protocol.
//!
//! A retriable error maps to a code that clients retry on.

use raftmq_client::ClientError;
use raftmq_protocol::code::response;

use super::wire::{Code, Status};

impl From<ClientError> for Status {
    fn from(error: ClientError) -> Status {
        Status::new(code_of(&error), error.to_string())
    }
}

fn code_of(error: &ClientError) -> Code {
    match error {
        ClientError::Refused { code, .. } => code_of_response(*code),
        ClientError::NoRoute(_) => Code::TopicNotFound,
        ClientError::IllegalMessage(_) | ClientError::IllegalArgument(_) => Code::BadRequest,
        ClientError::Budget { last, .. } => match code_of(last) {
            Code::InternalServerError => Code::ProxyTimeout,
            code => code,
        },
        ClientError::Unreachable { .. }
        | ClientError::Transport { .. }
        | ClientError::NotReady(_)
        | ClientError::NoLeader(_) => Code::ProxyTimeout,
        _ => Code::InternalServerError,
    }
}

fn code_of_response(code: i32) -> Code {
    match code {
        response::SYSTEM_BUSY | response::FLOW_CONTROL | response::POLLING_FULL => {
            Code::TooManyRequests
        }
        response::REQUEST_CODE_NOT_SUPPORTED => Code::NotImplemented,
        response::NO_PERMISSION => Code::Forbidden,
        response::LMQ_QUOTA_EXCEEDED => Code::LiteTopicQuotaExceeded,
        response::LITE_SUBSCRIPTION_QUOTA_EXCEEDED => Code::LiteSubscriptionQuotaExceeded,
        response::TOPIC_NOT_EXIST => Code::TopicNotFound,
        response::SUBSCRIPTION_GROUP_NOT_EXIST => Code::ConsumerGroupNotFound,
        response::SUBSCRIPTION_PARSE_FAILED => Code::IllegalFilterExpression,
        response::MESSAGE_ILLEGAL | response::INVALID_PARAMETER | response::ILLEGAL_OPERATION => {
            Code::BadRequest
        }
        _ => Code::InternalServerError,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn broker_request_errors_map_to_grpc_status_codes() {
        let code = |error: ClientError| Status::from(error).code;
        let refused = |code| ClientError::Refused { address: "a".into(), code, remark: "".into() };
        let late = |last| ClientError::Budget {
            waited: Duration::from_secs(3),
            attempts: 2,
            last: Box::new(last),
        };
        assert_eq!(code(ClientError::NoRoute("T".into())), 40_402);
        assert_eq!(code(refused(response::SYSTEM_BUSY)), 42_900);
        assert_eq!(code(late(refused(response::SYSTEM_BUSY))), 42_900);
        assert_eq!(code(late(ClientError::NoLeader("b".into()))), 50_400);
        assert_eq!(code(late(refused(response::SERVICE_NOT_AVAILABLE))), 50_400);
        assert_eq!(code(refused(response::SYSTEM_ERROR)), 50_001);
    }
}
