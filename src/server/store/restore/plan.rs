//! Chooses the run and the segments for a restore. Nothing is written.

use raft_log::History;
use raftmq_archive::{Archive, Head, Moment, Point};

use super::RestoreError;

/// The last moment of a restored log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The newest entry in the archive.
    Last,
    /// The entry with this index.
    Index(u64),
    /// The last entry with a store timestamp up to this one.
    Time(i64),
}

impl Target {
    fn includes(self, moment: Moment) -> bool {
        match self {
            Target::Last => true,
            Target::Index(index) => moment.index <= index,
            Target::Time(time_ms) => moment.stored_ms <= time_ms,
        }
    }

    fn is_within(self, head: &Head) -> bool {
        let is_reached = match self {
            Target::Last => true,
            Target::Index(index) => index <= head.last().index,
            Target::Time(time_ms) => time_ms <= head.last().stored_ms,
        };
        head.is_restorable() && is_reached && self.includes(head.whole_from)
    }
}

/// What a restore copies.
pub struct Plan {
    /// The run.
    pub head: Head,
    /// Where the restored log begins.
    pub from: Point,
    /// The last point that the target includes.
    pub last_point: Point,
    pub(super) target: Target,
    pub(super) points: Vec<u64>,
    /// The history that the restored one succeeds. It is the archive's newest, so that a second restore replaces the
    /// first.
    pub(super) newest: History,
    /// The highest term and membership version in the archive.
    pub(super) term: u64,
    pub(super) members_version: u64,
    /// Those of all runs: the operator may have only a key that is younger than this run.
    pub(super) former_keys: Vec<u8>,
}

impl Plan {
    /// The plan for a target, in the run of this name if one is given.
    ///
    /// # Errors
    /// When the archive cannot be read, or does not have that moment.
    pub async fn new(
        archive: &Archive,
        target: Target,
        run: Option<&str>,
    ) -> Result<Plan, RestoreError> {
        let heads = archive.heads().await?;
        let head = choose(&heads, target, run).ok_or_else(|| outside(&heads))?.clone();
        if let Some(flaw) = head.flaw.as_ref().filter(|_| target == Target::Last) {
            let index = head.last().index;
            return Err(RestoreError::Refused(format!("{flaw}, or restore with --to {index}")));
        }
        let mut points = head.run.points().await?;
        points.retain(|at| (head.first_position..=head.manifest.blocks_end).contains(at));
        let last_point = match head.run.last_point(&points, |at| target.includes(at)).await? {
            Some(point) => point,
            None => head.run.point(head.first_position).await?,
        };
        let from = points.iter().rfind(|at| **at <= last_point.state.local_from);
        let from = head.run.point(from.copied().unwrap_or(head.first_position)).await?;
        let manifests = || heads.iter().map(|head| &head.manifest);
        let newest = heads.iter().map(|head| &head.history).max_by_key(|it| it.generation);
        let mut former_keys =
            Vec::from_iter(manifests().flat_map(|manifest| {
                manifest.former_keys.chunks(raftmq_encryption::Keys::WRAP_BYTES)
            }));
        former_keys.sort_unstable();
        former_keys.dedup();
        Ok(Plan {
            newest: newest.unwrap_or(&head.history).clone(),
            term: manifests().map(|manifest| manifest.end.term).max().unwrap_or(0),
            members_version: manifests().map(|it| it.members_version).max().unwrap_or(0),
            former_keys: former_keys.concat(),
            head,
            from,
            last_point,
            target,
            points,
        })
    }
}

fn choose<'a>(heads: &'a [Head], target: Target, run: Option<&str>) -> Option<&'a Head> {
    let named = heads.iter().filter(|head| run.is_none_or(|run| head.run.name() == run));
    let mut within = named.filter(|head| target.is_within(head));
    match target {
        Target::Last => within.max_by_key(|head| head.last().stored_ms),
        Target::Index(_) => within.next_back(),
        // The run of a restored group spans the time that the restore gave up, but has nothing of it.
        Target::Time(time_ms) => {
            let was_written = |head: &&Head| head.run.began_ms() <= Some(time_ms);
            within.clone().rfind(was_written).or_else(|| within.next())
        }
    }
}

/// A store timestamp as commands print and take it.
pub fn time_text(stored_ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(stored_ms);
    time.map_or_else(|_| stored_ms.to_string(), |time| format!("{time:.3}"))
}

fn outside(heads: &[Head]) -> RestoreError {
    let range = |head: &Head| {
        let (first, last) = (head.whole_from, head.last());
        let (from, to) = (time_text(first.stored_ms), time_text(last.stored_ms));
        format!(
            "run {} has {from} to {to}, entries {} to {}",
            head.run.name(),
            first.index,
            last.index
        )
    };
    let ranges = Vec::from_iter(heads.iter().filter(|head| head.is_restorable()).map(range));
    RestoreError::Refused(match ranges.is_empty() {
        true => "the archive has nothing of this group; check the location, brokerClusterName and dLegerGroup"
            .to_owned(),
        false => format!("the archive does not have that moment: {}", ranges.join("; ")),
    })
}
