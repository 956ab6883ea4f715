//! Shows the progress of a command that takes long.
//!
//! Progress goes to standard error only. On a terminal, one line is overwritten and removed at the end. Elsewhere a
//! plain line appears every few seconds, and a quick command prints none.

use std::io::{IsTerminal as _, Write};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// Refresh interval on a terminal. It would be too frequent for a log.
const ON_TERMINAL: Duration = Duration::from_millis(500);
const ELSEWHERE: Duration = Duration::from_secs(5);

/// Runs `work`, and shows the text of `line` at intervals.
pub async fn during<T>(work: impl Future<Output = T>, line: impl FnMut() -> String) -> T {
    if cfg!(madsim) {
        // A simulated run must not depend on the terminal that shows it.
        return work.await;
    }
    let error = std::io::stderr();
    let is_terminal = error.is_terminal();
    let show = ProgressWriter { out: error, is_terminal, is_shown: false };
    told(work, line, show, if is_terminal { ON_TERMINAL } else { ELSEWHERE }).await
}

async fn told<T, W: Write>(
    work: impl Future<Output = T>,
    mut line: impl FnMut() -> String,
    mut show: ProgressWriter<W>,
    interval: Duration,
) -> T {
    tokio::pin!(work);
    let mut next = Instant::now() + interval;
    loop {
        tokio::select! {
            biased;
            done = &mut work => return done,
            () = sleep_until(next) => {}
        }
        show.line(&line());
        next = Instant::now() + interval;
    }
}

/// The output for progress lines. When it is dropped, it removes the last line from a terminal.
struct ProgressWriter<W: Write> {
    out: W,
    is_terminal: bool,
    is_shown: bool,
}

impl<W: Write> ProgressWriter<W> {
    fn line(&mut self, line: &str) {
        // Progress that cannot be shown does not fail the command.
        let _ = if self.is_terminal {
            write!(self.out, "\r\x1b[K{line}")
        } else {
            writeln!(self.out, "{line}")
        };
        let _ = self.out.flush();
        self.is_shown = true;
    }
}

impl<W: Write> Drop for ProgressWriter<W> {
    fn drop(&mut self) {
        if self.is_terminal && self.is_shown {
            let _ = write!(self.out, "\r\x1b[K");
            let _ = self.out.flush();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn written(is_terminal: bool, work_ms: u64) -> String {
        let mut out = Vec::new();
        let show = ProgressWriter { out: &mut out, is_terminal, is_shown: false };
        let mut lines = 0;
        let line = || {
            lines += 1;
            format!("line {lines}")
        };
        let work = tokio::time::sleep(Duration::from_millis(work_ms));
        told(work, line, show, Duration::from_millis(1000)).await;
        String::from_utf8(out).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn terminal_progress_rewrites_one_line_and_clears_it_at_the_end() {
        assert_eq!(written(true, 2500).await, "\r\x1b[Kline 1\r\x1b[Kline 2\r\x1b[K");
        assert_eq!(written(true, 900).await, "");
    }

    #[tokio::test(start_paused = true)]
    async fn non_terminal_progress_prints_whole_lines() {
        assert_eq!(written(false, 2500).await, "line 1\nline 2\n");
        assert_eq!(written(false, 900).await, "");
    }
}
