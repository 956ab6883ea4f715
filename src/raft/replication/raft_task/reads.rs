//! Linearizable reads by read index. One heartbeat round confirms leadership for a whole batch of reads.
//!
//! Invariant: a read completes only after a majority has confirmed this member's leadership since the read was
//! requested, and everything committed by then is applied locally.

use std::collections::VecDeque;

use raft_log::LogIndex;
use tokio::sync::oneshot;

use crate::machine::Refusal;

type Reply = oneshot::Sender<Result<LogIndex, Refusal>>;

/// Reads that are not answered yet.
#[derive(Default)]
pub(super) struct Reads {
    /// Reads that wait for the next round.
    gathered: Vec<Reply>,
    /// Reads in rounds that are not confirmed yet, oldest first.
    asked: VecDeque<(u64, Vec<Reply>)>,
    /// Confirmed reads that wait for their index to be applied; ascending.
    confirmed: VecDeque<(LogIndex, Vec<Reply>)>,
    /// Callers that wait only for the confirmation of a round.
    confirming: Vec<(u64, Reply)>,
    rounds: u64,
}

impl Reads {
    /// Adds a read to the next round.
    pub fn push(&mut self, reply: Reply) {
        self.gathered.push(reply);
    }

    /// Answers as soon as the next round is confirmed.
    pub fn confirm(&mut self, reply: Reply) {
        self.confirming.push((self.rounds + 1, reply));
    }

    /// Starts a round with all gathered reads. Returns the round's number as the context for raft.
    pub(super) fn ask(&mut self) -> Option<Vec<u8>> {
        if self.gathered.is_empty()
            && self.confirming.last().is_none_or(|(round, _)| *round <= self.rounds)
        {
            return None;
        }
        self.rounds += 1;
        self.asked.push_back((self.rounds, std::mem::take(&mut self.gathered)));
        Some(self.rounds.to_be_bytes().to_vec())
    }

    /// A majority confirmed the round; `index` was committed when it began.
    pub fn confirmed(&mut self, context: &[u8], index: LogIndex, applied: LogIndex) {
        let Ok(round) = context.try_into().map(u64::from_be_bytes) else { return };
        // A confirmed round also confirms the earlier ones.
        for (_, reply) in self.confirming.extract_if(.., |(asked, _)| *asked <= round) {
            let _ = reply.send(Ok(index));
        }
        while self.asked.front().is_some_and(|(asked, _)| *asked <= round) {
            if let Some((_, replies)) = self.asked.pop_front() {
                let last = self.confirmed.back();
                debug_assert!(last.is_none_or(|(last, _)| *last <= index), "commits only advance");
                self.confirmed.push_back((index, replies));
            }
        }
        self.applied(applied);
    }

    /// Answers the reads that waited for entries up to `applied`.
    pub fn applied(&mut self, applied: LogIndex) {
        while self.confirmed.front().is_some_and(|(index, _)| *index <= applied) {
            let Some((index, replies)) = self.confirmed.pop_front() else { return };
            for reply in replies {
                // The caller may have given up.
                let _ = reply.send(Ok(index));
            }
        }
    }

    /// Returns the lowest index that a confirmed read is waiting to have applied.
    pub fn next_index(&self) -> Option<LogIndex> {
        self.confirmed.front().map(|(index, _)| *index)
    }

    /// Leadership ended. Fails all unconfirmed reads. Confirmed reads are still answered.
    pub fn fail(&mut self, refusal: &Refusal) {
        let asked = self.asked.drain(..).flat_map(|(_, replies)| replies);
        for reply in asked
            .chain(self.gathered.drain(..))
            .chain(self.confirming.drain(..).map(|(_, reply)| reply))
        {
            let _ = reply.send(Err(refusal.clone()));
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_read_index_request_waits_for_quorum_confirmation_and_apply() {
        let mut reads = Reads::default();
        let (first, mut first_answer) = oneshot::channel();
        reads.push(first);
        let round = reads.ask().unwrap();
        assert!(reads.ask().is_none());
        let (second, mut second_answer) = oneshot::channel();
        reads.push(second);
        let later = reads.ask().unwrap();
        reads.confirmed(&round, LogIndex(5), LogIndex(4));
        assert!(first_answer.try_recv().is_err(), "not applied yet");
        assert_eq!(reads.next_index(), Some(LogIndex(5)));
        reads.applied(LogIndex(5));
        assert_eq!(first_answer.try_recv().unwrap(), Ok(LogIndex(5)));
        assert!(second_answer.try_recv().is_err(), "its round is not confirmed");
        reads.confirmed(&later, LogIndex(6), LogIndex(6));
        assert_eq!(second_answer.try_recv().unwrap(), Ok(LogIndex(6)));
    }

    #[test]
    fn losing_leadership_fails_unconfirmed_reads() {
        let mut reads = Reads::default();
        let (asked, mut asked_answer) = oneshot::channel();
        reads.push(asked);
        reads.ask();
        let (gathered, mut gathered_answer) = oneshot::channel();
        reads.push(gathered);
        reads.fail(&Refusal::NotLeader { leader: Some(2) });
        assert!(asked_answer.try_recv().unwrap().is_err());
        assert!(gathered_answer.try_recv().unwrap().is_err());
    }

    #[test]
    fn a_lead_is_confirmed_by_a_later_round_without_waiting_for_apply() {
        let (mut reads, (reply, mut answer)) = (Reads::default(), oneshot::channel());
        reads.push(oneshot::channel().0);
        let earlier = reads.ask().unwrap();
        reads.confirm(reply);
        let round = reads.ask().unwrap();
        reads.confirmed(&earlier, LogIndex(5), LogIndex(0));
        assert!(answer.try_recv().is_err() && reads.ask().is_none());
        reads.confirmed(&round, LogIndex(5), LogIndex(0));
        assert!(answer.try_recv().unwrap().is_ok());
    }
}
