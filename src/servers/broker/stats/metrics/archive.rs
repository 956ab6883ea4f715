//! Archive and tiered storage metrics. They have samples only if this member has an archive configured.

use raftmq_base::metrics::text::Kind::{Counter, Gauge, Histogram};
use raftmq_base::metrics::text::{Labels, Page};

use crate::duties::storage::Storage;
use crate::duties::storage::report::{behind, tiered_bytes, unseen_seconds};

pub(super) fn write(storage: &Storage, own: Labels<'_>, page: &mut Page) {
    let member = &storage.member;
    let archive = storage.archive.as_ref();
    let mut single = |name, kind, help, value: Option<u64>| {
        let mut family = page.family(name, kind, help, own);
        if let Some(value) = archive.and(value) {
            family.sample(&[], value);
        }
    };
    let behind = behind(storage);
    let help = "Bytes of the applied log that the archive lacks (leader only).";
    single("raftmq_archive_behind_bytes", Gauge, help, behind.map(|(bytes, _)| bytes));
    let help = "Seconds since the archive last had the whole applied log (leader only).";
    single("raftmq_archive_behind_seconds", Gauge, help, behind.map(|(_, seconds)| seconds));
    let help = "Failed attempts to write, list or prune the archive.";
    let (failures, repairs, damaged) = {
        let status = storage.status.lock();
        (status.failures, status.repairs, status.damage.len() as u64)
    };
    single("raftmq_archive_failures_total", Counter, help, Some(failures));
    let help = "Seconds since this member last read from the archive.";
    single("raftmq_archive_unseen_seconds", Gauge, help, unseen_seconds(storage));
    let help = "Missing and damaged objects that were uploaded again.";
    single("raftmq_archive_repairs_total", Counter, help, Some(repairs));
    let help =
        "Segments with a missing or damaged object that cannot be uploaded again (leader only).";
    single("raftmq_archive_damaged_segments", Gauge, help, behind.and(Some(damaged)));
    let help = "Bytes of the kept log that only the archive has.";
    single("raftmq_tiered_bytes", Gauge, help, Some(tiered_bytes(&member.view)));
    let help = "Bytes of the offloaded log that this member has not indexed yet.";
    single("raftmq_tiered_unindexed_bytes", Gauge, help, Some(member.view.unindexed_bytes()));
    let help = "Memory of the blocks that were fetched from the archive.";
    let cached = archive.map(|(_, cache)| cache.0.bytes() as u64);
    single("rocketmq_tiered_store_read_ahead_cache_bytes", Gauge, help, cached);

    let traffic = archive.map(|(archive, _)| archive.traffic());
    let (uploads, downloads) = (traffic.map(|it| &it.uploads), traffic.map(|it| &it.downloads));
    for (name, help, sizes) in [
        ("rocketmq_tiered_store_provider_upload_bytes", "Bytes of a written object.", uploads),
        ("rocketmq_tiered_store_provider_download_bytes", "Bytes of a fetched object.", downloads),
    ] {
        let mut family = page.family(name, Histogram, help, own);
        if let Some(sizes) = sizes {
            family.histogram(&[], &sizes.snapshot(), 1.0);
        }
    }
}
