//! Minimizes a failing sequence to the calls needed to reproduce the failure.
//!
//! Each candidate takes seconds of real time, mostly waiting, so each round runs all its candidates concurrently.
//!
//! Invariant: the returned sequence itself was observed to fail.

use futures_util::future::join_all;

/// Removes items from a failing list until removing any single item makes it pass.
pub async fn shrink<T, F>(mut kept: Vec<T>, fails: impl Fn(Vec<T>) -> F) -> Vec<T>
where
    T: Clone,
    F: Future<Output = bool>,
{
    loop {
        let without = |gone: &[usize]| {
            let others = kept.iter().enumerate().filter(|(index, _)| !gone.contains(index));
            Vec::from_iter(others.map(|(_, item)| item.clone()))
        };
        let failed = join_all((0..kept.len()).map(|index| fails(without(&[index])))).await;
        let spare = Vec::from_iter((0..kept.len()).filter(|index| failed[*index]));
        let Some(first) = spare.first() else { return kept };
        // Each of these items is removable alone, but perhaps not together with another. So try removing every prefix
        // and suffix of them.
        let runs =
            (2..=spare.len()).flat_map(|count| [&spare[..count], &spare[spare.len() - count..]]);
        let tries = Vec::from_iter(runs.map(without));
        let failed = join_all(tries.iter().cloned().map(&fails)).await;
        let shortest = tries.into_iter().zip(failed).rfind(|(_, has_failed)| *has_failed);
        kept = shortest.map_or_else(|| without(&[*first]), |(items, _)| items);
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use futures_util::FutureExt as _;

    use super::*;

    fn shrunk(fails: impl Fn(&[u32]) -> bool) -> Vec<u32> {
        shrink((0..30).collect(), |items| ready(fails(&items))).now_or_never().unwrap()
    }

    #[test]
    fn shrinking_keeps_only_the_items_needed_to_reproduce_the_failure() {
        assert_eq!(shrunk(|items| [3, 17, 29].iter().all(|one| items.contains(one))), [3, 17, 29]);
    }

    #[test]
    fn test_case_shrinking_keeps_only_one_of_several_items_that_trigger_the_same_failure() {
        let kept = shrunk(|items| items.contains(&20) && items.iter().any(|one| one % 7 == 1));
        std::assert_matches!(kept[..], [1 | 8 | 15, 20] | [20, 22 | 29], "{kept:?}");
    }
}
