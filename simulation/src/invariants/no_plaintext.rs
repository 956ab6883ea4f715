//! Checks that no file or archived object of an encrypted group contains messages or state in plaintext.

use std::path::Path;

use memchr::memmem;

use crate::cluster::Cluster;

const INVARIANT: &str = "an encrypted group stores nothing plain";
/// Strings that reveal plaintext. Most records contain the first, and every serialized state the second.
const PLAINTEXT_MARKERS: [&str; 2] = ["UNIQ_KEY", "readQueueNums"];

/// Searches all disks and the object store for plaintext.
pub fn check(cluster: &Cluster) {
    let search = |name: &Path, bytes: &[u8]| {
        if let Some(text) =
            PLAINTEXT_MARKERS.iter().find(|it| memmem::find(bytes, it.as_bytes()).is_some())
        {
            cluster.findings.report(INVARIANT, format!("{} has {text}", name.display()));
        }
    };
    for disk in cluster.members.iter().map(|member| &member.machine.disk) {
        for name in disk.contents().keys().map(Path::new) {
            search(name, &disk.content(name).unwrap_or_default());
        }
    }
    for (name, bytes) in &*cluster.object_store.objects.0.lock() {
        search(Path::new(name), bytes);
    }
}
