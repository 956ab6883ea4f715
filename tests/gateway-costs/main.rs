//! Holds the memory and the work of MQTT's and AMQP's operations against the allocator and the rows written.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod growth;
mod memory;

use std::alloc::System;
use std::sync::Mutex;

use raftmq_gateway::ConnectionId;
use raftmq_gateway::testing::Harness;
use raftmq_model::{amqp, mqtt};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;
/// The allocator counts for the whole process, so one test runs at a time.
static TURN: Mutex<()> = Mutex::new(());

/// A gateway and its newest client.
struct Rig {
    gateway: Harness,
    client: ConnectionId,
}

impl Rig {
    fn mqtt() -> Rig {
        let gateway = Harness::new(|rows, host| {
            raftmq_mqtt::load(rows, host, raftmq_mqtt::Settings::default())
        });
        let mut rig = Rig { gateway, client: 0 };
        rig.device("first");
        rig
    }

    fn amqp() -> Rig {
        let gateway = Harness::new(|rows, host| {
            raftmq_amqp::load(
                rows,
                host,
                raftmq_amqp::Settings { virtual_hosts: vec!["/".to_owned()] },
            )
        });
        let mut rig = Rig { gateway, client: 0 };
        rig.application().say(amqp::declare_queue(
            "q",
            amqp::DURABLE,
            &[("x-queue-type", "quorum")],
        ));
        rig
    }

    fn device(&mut self, client_id: impl ToString) -> &mut Rig {
        self.client = self.gateway.connect();
        self.say(
            mqtt::Connect { client_id: &client_id.to_string(), expiry_s: 60, ..Default::default() }
                .encode(),
        )
    }

    fn application(&mut self) -> &mut Rig {
        self.client = self.gateway.connect();
        self.say(amqp::opening(("", "")))
    }

    /// Sends bytes, checks that no AMQP channel closes, and drops the answers.
    fn say(&mut self, bytes: impl AsRef<[u8]>) -> &mut Rig {
        self.gateway.send(self.client, Some(bytes.as_ref()));
        let answers = std::mem::take(self.gateway.received(self.client));
        assert!(answers.get(7..11) != Some(&[0, 20, 0, 40]), "{answers:?}");
        self
    }
}
