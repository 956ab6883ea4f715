//! Keeps other users of the machine out of stored data, which has messages and passwords.
//!
//! Invariant: only the rights of "others" are removed, and only from what this user owns and has stored. A directory
//! that also serves something else keeps its mode, and the stored entries in it are changed instead.

use std::fs::{self, DirBuilder, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};

/// The mode of a new file, before the umask applies.
pub(super) const FILE: u32 = 0o660;
const DIRECTORY: u32 = 0o770;
const OTHERS: u32 = 0o007;
const STICKY: u32 = 0o1000;

/// Creates a directory without rights for others, or removes those rights from an existing one. Only for a directory
/// whose name this program has chosen. Its parent must exist.
///
/// # Errors
/// When the directory cannot be created. A mode that cannot be changed is no error.
pub fn create_private_dir(dir: &Path) -> io::Result<()> {
    match fs::metadata(dir) {
        // The caller repeats this for every write, so a failure is not logged.
        Ok(found) => drop(remove_rights(dir, &found)),
        Err(_) => create_dir(dir)?,
    }
    Ok(())
}

/// New parents get the usual mode: they may come to hold other things, or be created by root for another user.
pub(super) fn create_dir_all(dir: &Path) -> io::Result<()> {
    let Some(parent) = dir.parent() else { return fs::create_dir_all(dir) };
    fs::create_dir_all(parent)?;
    create_dir(dir)
}

fn create_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().mode(DIRECTORY).create(dir).or_else(|error| dir.is_dir().ok_or(error))
}

/// See [`super::Disk::make_private`].
pub(super) fn make_private(dir: &Path, is_stored: &dyn Fn(&str) -> bool) {
    if let Err(error) = try_make_private(dir, is_stored) {
        tracing::warn!(
            directory = %dir.display(), %error,
            "other users of this machine may be able to read stored data: let its owner run chmod -R o-rwx on it"
        );
    }
}

fn try_make_private(dir: &Path, is_stored: &dyn Fn(&str) -> bool) -> io::Result<()> {
    // A directory that this user may only pass through is somebody else's.
    let Ok(entries) = fs::read_dir(dir) else { return Ok(()) };
    let own = fs::metadata(dir)?;
    let (mut stored, mut is_dedicated) = (Vec::new(), !is_shared(dir, &own));
    for entry in entries {
        let entry = entry?;
        match entry.file_name().to_str().is_some_and(is_stored).then(|| entry.metadata()) {
            Some(Ok(found)) => {
                // The owner of an entry may depend on the rights of others to reach it.
                is_dedicated &= found.uid() == own.uid();
                stored.push((entry.path(), found));
            }
            // It was removed meanwhile.
            Some(Err(_)) => {}
            None => is_dedicated = false,
        }
    }
    let is_private = own.mode() & OTHERS == 0 || is_dedicated && remove_rights(dir, &own).is_ok();
    let mut result = Ok(());
    for (path, found) in stored {
        if found.is_dir() {
            result = result.and(try_make_private(&path, &|name| name != "lost+found"));
        } else if found.is_file() && !is_private {
            result = result.and(remove_rights(&path, &found));
        }
    }
    if is_private { Ok(()) } else { result }
}

/// Whether a directory is likely to serve other programs too, even while it has none of their files.
fn is_shared(dir: &Path, found: &Metadata) -> bool {
    let is_same = |other: &Path| {
        fs::metadata(other).is_ok_and(|it| (it.dev(), it.ino()) == (found.dev(), found.ino()))
    };
    let parent = dir.join("..");
    // Kernels before 5.8 lack the attribute, and a bind mount can have the device of its parent.
    let is_mount_point = fs::metadata(&parent).is_ok_and(|it| it.dev() != found.dev())
        || statx(CWD, dir, AtFlags::empty(), StatxFlags::empty())
            .is_ok_and(|it| it.stx_attributes.contains(StatxAttributes::MOUNT_ROOT));
    let is_top_level = fs::canonicalize(parent).is_ok_and(|it| it.parent().is_none());
    let is_home = std::env::home_dir().is_some_and(|home| is_same(&home));
    found.mode() & STICKY != 0 || is_mount_point || is_top_level || is_home
}

fn remove_rights(path: &Path, found: &Metadata) -> io::Result<()> {
    if found.mode() & OTHERS == 0 {
        return Ok(());
    }
    // Root could change it, but does not know whom that would lock out.
    if found.uid() != rustix::process::geteuid().as_raw() {
        return Err(io::Error::other(format!("{} belongs to another user", path.display())));
    }
    fs::set_permissions(path, Permissions::from_mode(found.mode() & !OTHERS))
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "the files of an earlier release")]
mod tests {
    use super::*;
    use crate::{Disk as _, Log, LogOptions, RealDisk};

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o7777
    }

    fn set_mode(path: &Path, mode: u32) {
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    /// Returns a directory with this mode that has the directory `data` and the file `data.json`, open to all.
    fn stored_in(root_mode: u32) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("data/inner")).unwrap();
        fs::write(root.path().join("data.json"), "").unwrap();
        for (name, mode) in [("data/inner", 0o777), ("data", 0o2775), ("data.json", 0o664)] {
            set_mode(&root.path().join(name), mode);
        }
        set_mode(root.path(), root_mode);
        root
    }

    fn modes_afterwards(root: &Path) -> [u32; 4] {
        RealDisk::new().make_private(root, &|name| name.starts_with("data"));
        ["", "data", "data/inner", "data.json"].map(|name| mode(&root.join(name)))
    }

    #[test]
    fn new_directories_and_files_have_the_usual_mode_without_the_rights_of_others() {
        let (root, disk) = (stored_in(0o2755), RealDisk::new());
        let path = |name| root.path().join(name);
        disk.create_dir_all(&path("parent/store")).unwrap();
        disk.create(&path("file")).unwrap();
        fs::create_dir(path("usual")).unwrap();
        fs::write(path("usual-file"), "").unwrap();
        assert_eq!(mode(&path("parent")), mode(&path("usual")));
        assert_eq!(mode(&path("parent/store")), mode(&path("usual")) & !OTHERS);
        assert_eq!(mode(&path("file")), mode(&path("usual-file")) & !OTHERS);
        disk.create_dir_all(&path("parent/store")).unwrap();
        assert!(disk.create_dir_all(&path("file")).is_err());
    }

    #[test]
    fn a_directory_of_stored_data_loses_the_rights_of_others_and_keeps_those_of_its_group() {
        assert_eq!(modes_afterwards(stored_in(0o755).path())[..3], [0o750, 0o2770, 0o770]);
    }

    #[test]
    fn a_shared_directory_keeps_its_mode_and_only_the_stored_entries_change() {
        assert_eq!(modes_afterwards(stored_in(0o1777).path()), [0o1777, 0o2770, 0o770, 0o660]);
        let root = stored_in(0o755);
        let foreign = root.path().join("notes");
        fs::write(&foreign, "").unwrap();
        set_mode(&foreign, 0o644);
        std::os::unix::fs::symlink(&foreign, root.path().join("data-link")).unwrap();
        assert_eq!(modes_afterwards(root.path()), [0o755, 0o2770, 0o770, 0o660]);
        assert_eq!(mode(&foreign), 0o644);
    }

    #[test]
    fn mount_points_and_the_home_directory_count_as_shared() {
        let home = std::env::home_dir().filter(|it| it.is_dir());
        for dir in [Path::new("/"), Path::new("/usr")].into_iter().chain(home.as_deref()) {
            assert!(is_shared(dir, &fs::metadata(dir).unwrap()), "{}", dir.display());
        }
    }

    #[test]
    fn opening_a_log_removes_the_rights_of_others_from_its_directory() {
        let root = tempfile::tempdir().unwrap();
        let mut options = LogOptions::new("cluster", "group", "n0", vec![1]);
        options.segment_bytes = crate::SEGMENT_BYTES_MIN;
        for _ in 0..2 {
            set_mode(root.path(), 0o775);
            drop(Log::open(RealDisk::new(), root.path(), options.clone()).unwrap());
            assert_eq!(mode(root.path()), 0o770);
        }
    }
}
