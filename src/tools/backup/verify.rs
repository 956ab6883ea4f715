//! Reads every object that a restore may need, and checks it. With keys, the tags of encrypted texts are checked too.

use std::sync::atomic::{AtomicU64, Ordering};

use raft_log::{EntryKind, RealDisk};
use raftmq_archive::{Archive, Head};
use raftmq_base::output;
use raftmq_encryption::{Keys, is_encrypted};
use raftmq_server::config::BrokerConfig;
use raftmq_server::store::KeyFile;

use super::{Error, MIB, heads};
use crate::progress;

/// What was found intact in a run.
#[derive(Default)]
struct Checked {
    entries: u64,
    snapshots: u64,
    /// Encrypted texts whose tags were not checked, because there is no key file.
    unopened: u64,
}

impl Checked {
    fn decrypt(&mut self, keys: &Keys, index: u64, bytes: &[u8]) -> Result<(), Error> {
        match is_encrypted(bytes) {
            true if keys.current().is_none() => self.unopened += 1,
            true => {
                let refused = |error| Error::Refused(format!("at entry {index}: {error}"));
                keys.decrypt(index, bytes).map_err(refused)?;
            }
            false => {}
        }
        Ok(())
    }
}

pub(super) async fn verify(config: &BrokerConfig, archive: &Archive) -> Result<(), Error> {
    let (heads, keys) = (heads(archive).await?, KeyFile::open(RealDisk::new(), config)?);
    heads.iter().for_each(|head| keys.keys().hear(&head.manifest.former_keys));
    let mut failed = 0;
    for head in &heads {
        let (run, read) = (head.run.name(), AtomicU64::new(0));
        let total = head.manifest.blocks_end.saturating_sub(head.first_position) / MIB;
        let line =
            || format!("{run}: {} of about {total} MiB read", read.load(Ordering::Relaxed) / MIB);
        match progress::during(check(head, keys.keys(), &read), line).await {
            Ok(Checked { entries, snapshots, unopened }) => {
                let note =
                    if unopened > 0 { "; without a key file, nothing was decrypted" } else { "" };
                output::line(format_args!(
                    "{run}: {entries} entries and {snapshots} snapshots are intact{note}"
                ))?;
            }
            Err(error) => {
                output::remark(format_args!(
                    "raftmq: {run}: {}",
                    output::escaped(&error.to_string())
                ));
                failed += 1;
            }
        }
    }
    match failed {
        0 => Ok(()),
        _ => Err(Error::Refused(format!(
            "{failed} of {} runs cannot be restored whole",
            heads.len()
        ))),
    }
}

async fn check(head: &Head, keys: &Keys, read: &AtomicU64) -> Result<Checked, Error> {
    head.flaw.clone().map_or(Ok(()), Err)?;
    let (run, points, mut checked) = (&head.run, head.run.points().await?, Checked::default());
    let mut walk = head.walk(&run.point(head.first_position).await?);
    while let Some((start, block)) = walk.next().await? {
        if start > 0 && points.binary_search(&start).is_ok() {
            run.point(start).await?;
            let snapshot = run.snapshot(start, block.before).await?;
            checked.decrypt(keys, block.before.index, &snapshot.state)?;
            checked.snapshots += 1;
        }
        for entry in block.entries.iter().filter(|entry| entry.kind == EntryKind::Normal) {
            checked.decrypt(keys, entry.index.0, &entry.payload)?;
        }
        checked.entries += block.entries.len() as u64;
        read.store(start - head.first_position, Ordering::Relaxed);
    }
    Ok(checked)
}
