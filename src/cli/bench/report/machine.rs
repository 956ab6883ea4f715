//! The machine and the time of a run: figures mean nothing without their machine.
//!
//! A value that the system does not provide is left out and never guessed.

use jiff::Timestamp;
use raftmq_base::clock;

/// Returns the available machine details as label-value pairs.
pub(super) fn describe() -> Vec<(String, String)> {
    let read = |file: &str| std::fs::read_to_string(file).unwrap_or_default();
    let cores = std::thread::available_parallelism().ok().map(|cores| format!("{cores}"));
    let kernel = read("/proc/sys/kernel/osrelease").trim().to_owned();
    let now = Timestamp::from_millisecond(clock::now_ms()).ok();
    let known = [
        ("measured", now.map(|now| now.strftime("%Y-%m-%d %H:%M:%S UTC").to_string())),
        ("raftmq", Some(env!("CARGO_PKG_VERSION").to_owned())),
        ("processor", processor(&read("/proc/cpuinfo"))),
        ("cores", cores),
        ("memory", memory(&read("/proc/meminfo"))),
        ("system", (!kernel.is_empty()).then(|| format!("{} {kernel}", std::env::consts::OS))),
    ];
    known.into_iter().filter_map(|(label, value)| Some((label.to_owned(), value?))).collect()
}

fn processor(cpuinfo: &str) -> Option<String> {
    let line = cpuinfo.lines().find(|line| line.starts_with("model name"))?;
    line.split_once(':').map(|(_, name)| name.trim().to_owned())
}

fn memory(meminfo: &str) -> Option<String> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: f64 = line.trim().trim_end_matches(" kB").parse().ok()?;
    Some(format!("{:.1} GiB", kib / (1024.0 * 1024.0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_model_and_memory_size_are_parsed_from_cpuinfo_and_meminfo() {
        let cpuinfo = "processor\t: 0\nmodel name\t: A: Chip @ 2 GHz\n\nmodel name\t: B\n";
        assert_eq!(processor(cpuinfo).as_deref(), Some("A: Chip @ 2 GHz"));
        assert_eq!(
            memory("MemTotal:       25165824 kB\nMemFree: 1 kB\n").as_deref(),
            Some("24.0 GiB")
        );
        assert_eq!((processor(""), memory("")), (None, None));
        assert_eq!(describe()[0].0, "measured");
    }
}
