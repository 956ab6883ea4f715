//! The history id as a leader's appends carry it, in the field `context`, which raft does not use there.
//!
//! The handshake alone cannot convey the id, because the first leader generates it after the connections are open.

use bytes::{BufMut as _, Bytes};
use raft_log::{History, HistoryRecord, HistoryState, Origin};

/// The bit that says that the id is committed.
const COMMITTED: u8 = 1;
/// Flag bits for the history's origin. Both are clear for a history created at bootstrap.
const UPGRADED: u8 = 2;
const RECOVERED: u8 = 4;

/// The leader's history id and flags, as carried in an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stamp {
    pub id: u64,
    flags: u8,
}

impl Stamp {
    /// Builds the stamp for a leader's history record.
    pub fn of(record: &HistoryRecord) -> Stamp {
        let origin = match record.history.origin {
            Origin::Founded => 0,
            Origin::Upgraded => UPGRADED,
            _ => RECOVERED,
        };
        let state = if record.state == HistoryState::Committed { COMMITTED } else { 0 };
        Stamp { id: record.history.id, flags: origin | state }
    }

    /// Returns the record for a follower to persist, or `None` for a recovered history, which only a handshake carries
    /// in full.
    pub fn record(self) -> Option<HistoryRecord> {
        let history = match self.flags & !COMMITTED {
            0 => History::founded(self.id),
            UPGRADED => History::upgraded(self.id),
            _ => return None,
        };
        let is_committed = self.flags & COMMITTED != 0;
        let state = if is_committed { HistoryState::Committed } else { HistoryState::Proposed };
        Some(HistoryRecord::new(state, history))
    }

    pub fn encode(self) -> Bytes {
        let mut bytes = self.id.to_be_bytes().to_vec();
        bytes.put_u8(self.flags);
        bytes.into()
    }

    /// Decodes an append's context. Returns `None` if the leader has no history id.
    pub fn decode(context: &[u8]) -> Option<Stamp> {
        let (id, rest) = context.split_first_chunk()?;
        Some(Stamp { id: u64::from_be_bytes(*id), flags: *rest.first()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_group_incarnation_id_sent_to_followers_round_trips() {
        let sent = |record| Stamp::decode(&Stamp::of(record).encode()).unwrap();
        let records = [
            HistoryRecord::new(HistoryState::Proposed, History::founded(7)),
            HistoryRecord::new(HistoryState::Committed, History::upgraded(u64::MAX)),
        ];
        for record in &records {
            assert_eq!(sent(record).record().as_ref(), Some(record));
        }
        let recovered = HistoryRecord::new(HistoryState::Committed, History::successor_of(None, 9));
        assert_eq!((sent(&recovered).id, sent(&recovered).record()), (9, None));
        assert_eq!(Stamp::decode(b""), None);
    }
}
