//! The diagnostic record of a failed run: the timeline of main events (the story), and the last events in full.
//!
//! Invariant: the record is available however the run ended, even after a panic. Recording does not affect the run.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The first line of a run's diagnostic record.
pub const STORY: &str = "the story:";
/// The line printed after a run's diagnostic record.
pub const END: &str = "what it came to:";
/// The number of last events that are kept in full.
pub const LAST_EVENTS: usize = 2_000;

#[derive(Default)]
struct Inner {
    story: Vec<(Duration, String)>,
    last: VecDeque<(Duration, String)>,
}

/// The diagnostic record of one run. Clones share it.
#[derive(Clone, Default)]
pub struct Record {
    inner: Arc<Mutex<Inner>>,
}

impl Record {
    /// Returns the main events, each with its time.
    pub fn story(&self) -> Vec<(Duration, String)> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner).story.clone()
    }

    /// Adds an event. `story` marks it as a main event, to be kept in the timeline.
    pub fn add(&self, at: Duration, text: String, story: bool) {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        if story {
            inner.story.push((at, text.clone()));
        }
        if inner.last.len() == LAST_EVENTS {
            inner.last.pop_front();
        }
        inner.last.push_back((at, text));
    }
}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Record").finish_non_exhaustive()
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        writeln!(f, "{STORY}")?;
        for (at, text) in &inner.story {
            writeln!(f, "{:>10.3} s  {text}", at.as_secs_f64())?;
        }
        writeln!(f, "the last {} events:", inner.last.len())?;
        for (at, text) in &inner.last {
            writeln!(f, "{:>10.6} s  {text}", at.as_secs_f64())?;
        }
        Ok(())
    }
}

/// Writes a seed's diagnostic record to a file, replacing any earlier one.
///
/// # Errors
/// When the folder cannot be written to.
pub fn keep(folder: &Path, seed: u64, text: &str) -> io::Result<PathBuf> {
    std::fs::create_dir_all(folder)?;
    let path = folder.join(format!("seed-{seed}.log"));
    #[allow(clippy::disallowed_methods, reason = "it belongs to no run")]
    std::fs::write(&path, text)?;
    Ok(path)
}

/// The command that repeats a run, with the commit of the source tree if git knows it.
pub fn again(arguments: &str) -> String {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let describe = ["-C", root, "describe", "--always", "--dirty", "--exclude=*"];
    let output = Command::new("git").args(describe).output().ok();
    let output = output.filter(|output| output.status.success());
    let text = output.and_then(|output| String::from_utf8(output.stdout).ok());
    let commit = text.as_deref().map(str::trim).filter(|text| !text.is_empty());
    format!("cargo sim -- {arguments}  # at {}", commit.unwrap_or("unknown"))
}
