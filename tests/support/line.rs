//! A producer's connection to a group, which fails over to the next member on an error.
//!
//! Invariant: one call is one attempt. The caller sees a missing response, and decides whether to retry.

use std::net::SocketAddr;

use super::wire::{Answer, SUCCESS, Wire};

pub struct Line {
    members: Vec<SocketAddr>,
    /// The member that gets the current or next request.
    member: usize,
    wire: Option<Wire>,
}

impl Line {
    /// Starts at the given member. Any member works, because followers forward sends.
    pub fn new(members: Vec<SocketAddr>, member: usize) -> Line {
        Line { members, member, wire: None }
    }

    /// Sends a message, and does not wait for the answer.
    pub fn begin(&mut self, topic: &str, queue: i32, properties: &[(&str, &str)], body: &str) {
        if self.wire.is_none() {
            self.wire = Wire::connect(self.members[self.member % self.members.len()]).ok();
        }
        let sent = self
            .wire
            .as_mut()
            .map(|wire| wire.request_send_with(topic, queue, properties, body.as_bytes()));
        if !matches!(sent, Some(Ok(_))) {
            self.turn();
        }
    }

    /// Returns the response to the last send, if the send succeeded.
    pub fn answer(&mut self) -> Option<Answer> {
        let answer = self.wire.as_mut()?.receive().ok().filter(|answer| answer.code == SUCCESS);
        if answer.is_none() {
            self.turn();
        }
        answer
    }

    fn turn(&mut self) {
        self.wire = None;
        self.member += 1;
    }
}
