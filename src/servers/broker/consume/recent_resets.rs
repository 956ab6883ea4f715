//! Remembers offset resets, so that one that arrives under several [aliases](raftmq_protocol::alias) is done once.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use parking_lot::Mutex;
use raftmq_net::remoting::RemotingCommand;
use raftmq_net::remoting::header::ResetOffsetHeader;
use tokio::time::{Duration, Instant};

/// The time in which a tool sends one reset to all broker names, with a timeout at a dead alias.
const RESET_WINDOW: Duration = Duration::from_secs(10);
/// Maximum number of remembered resets.
const RESETS_MAX: usize = 256;

/// The caller of a reset, and its arguments.
pub type ResetKey = (IpAddr, ResetOffsetHeader);

/// The offset resets of the last [`RESET_WINDOW`], oldest first.
#[derive(Default)]
pub struct RecentResets(Mutex<VecDeque<Reset>>);

struct Reset {
    key: ResetKey,
    /// The followers that have forwarded it. `None` is the leader's own name.
    paths: Vec<Option<SocketAddr>>,
    response: RemotingCommand,
    at: Instant,
}

impl RecentResets {
    /// Returns the first response to a reset that has just been done through another path.
    pub fn repeated(&self, key: &ResetKey, path: Option<SocketAddr>) -> Option<RemotingCommand> {
        let mut recent = self.0.lock();
        let first = recent.iter_mut().find(|it| {
            it.key == *key && it.at.elapsed() < RESET_WINDOW && !it.paths.contains(&path)
        })?;
        first.paths.push(path);
        Some(first.response.clone())
    }

    /// Remembers a reset, in place of earlier ones of its group and topic.
    pub fn remember(&self, key: ResetKey, path: Option<SocketAddr>, response: RemotingCommand) {
        let mut recent = self.0.lock();
        recent.retain(|it| {
            (&it.key.1.group, &it.key.1.topic) != (&key.1.group, &key.1.topic)
                && it.at.elapsed() < RESET_WINDOW
        });
        if recent.len() == RESETS_MAX {
            recent.pop_front();
        }
        recent.push_back(Reset { key, paths: vec![path], response, at: Instant::now() });
        debug_assert!(recent.len() <= RESETS_MAX, "the list is bounded");
    }
}
