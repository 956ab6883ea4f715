//! Adds raftmq-only features to some sequences: exactly-once outputs and per-topic retention.
//!
//! Invariant: the calls from [`crate::generate`] keep their order, so a seed still reproduces the bugs that it has
//! found.

use crate::call::{COMPACTED, Call, Front, Group, Kind, Labels, Message, Pop, Pull, Send, Topic};
use crate::dice::Dice;

/// The first message number for outputs, above the numbers of all other messages.
const FIRST_OUTPUT: u32 = 1_000;

/// Returns a seed's calls with the raftmq-only features added.
pub fn added(seed: u64, calls: Vec<Call>) -> Vec<Call> {
    let mut dice = Dice(!seed);
    let has_outputs = dice.one_in(3);
    let retention = dice.pick(&[None, None, None, None, Some("reserve.time=720"), Some(COMPACTED)]);
    let (mut all, mut sent, mut inputs) =
        (Vec::new(), Vec::<Send>::new(), Vec::<(Group, Send)>::new());
    for (number, mut call) in (FIRST_OUTPUT..).zip(calls) {
        match &mut call {
            Call::Topic(_, settings) => settings.retention = retention,
            // Skip an empty body: it would be a tombstone, and the model identifies messages by their bodies.
            Call::Send(send) if send.kind == Kind::NoBody && retention == Some(COMPACTED) => {
                continue;
            }
            Call::Send(send) => sent.push(*send),
            Call::Pull(Pull { group, topic, .. })
            | Call::Pop(Pop { group, topic, front: Front::Remoting, .. }) => {
                let of_topic =
                    Vec::from_iter(sent.iter().copied().filter(|send| send.topic == *topic));
                inputs.extend(dice.recent(&of_topic).map(|input| (*group, input)));
            }
            _ => {}
        }
        all.push(call);
        if let Some((group, input)) = dice.recent(&inputs).filter(|_| has_outputs && dice.one_in(2))
        {
            let (kind, topic) =
                (Kind::Output(group, input.message), dice.pick(&[input.topic, Topic::T]));
            let (message, labels) = (Message(number), Labels::default());
            all.push(Call::Send(Send {
                message,
                topic,
                queue: dice.below(2),
                front: Front::Remoting,
                kind,
                labels,
            }));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate::sequence;

    #[test]
    fn the_random_test_generator_covers_exactly_once_sends_and_compaction_in_100_seeds() {
        let calls = Vec::from_iter((0..100).flat_map(|seed| added(seed, sequence(seed))));
        assert!(
            calls
                .iter()
                .any(|call| matches!(call, Call::Send(Send { kind: Kind::Output(..), .. })))
        );
        assert!(
            calls
                .iter()
                .any(|call| matches!(call, Call::Topic(_, it) if it.retention == Some(COMPACTED)))
        );
    }
}
