//! Reads the typed arguments of an operation from a request.

use raftmq_net::remoting::RemotingCommand;
use raftmq_net::remoting::header::DecodeHeader;
use raftmq_protocol::fastjson::JsonBody;

use super::answer::Failure;

/// The fields of a request.
pub fn header<H: DecodeHeader>(command: &RemotingCommand) -> Result<H, Failure> {
    Ok(H::read(&command.ext_fields)?)
}

/// The body of a request.
pub fn body<B: JsonBody>(command: &RemotingCommand) -> Result<B, Failure> {
    B::decode(&command.body).map_err(|error| Failure::invalid(error.to_string()))
}

/// Returns a text that must not be blank.
pub fn named<'a>(name: &str, text: &'a str) -> Result<&'a str, Failure> {
    match text.trim().is_empty() {
        true => Err(Failure::invalid(format!("{name} cannot be empty"))),
        false => Ok(text),
    }
}
