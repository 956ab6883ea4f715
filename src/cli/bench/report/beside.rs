//! Figures of other systems, which were measured separately and are shown next to those of a run.
//!
//! The figures are shown unchanged, with the time and machine of their measurement. They are never combined with
//! figures of this run.

use std::path::Path;

use raftmq_base::text_file;
use serde::Deserialize;

use super::ReportError;

/// The file that `tests/benchmarks/bench --results` writes.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Beside {
    pub measured_at: String,
    pub machine: String,
    pub systems: Vec<String>,
    pub rows: Vec<Row>,
}

/// One figure, with a value for each system.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Row {
    pub title: String,
    pub unit: String,
    pub more_is_better: bool,
    /// The value is none if the system was not measured.
    pub values: Vec<Option<f64>>,
}

/// Reads a file of results.
pub(crate) fn read(file: &Path) -> Result<Beside, ReportError> {
    let name = file.display().to_string();
    let text = text_file::read(file)
        .map_err(|source| ReportError::ReadBeside { file: name.clone(), source })?;
    parse(&text).map_err(|source| ReportError::Beside { file: name, source })
}

fn parse(text: &str) -> Result<Beside, serde_json::Error> {
    serde_json::from_str(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_benchmark_comparison_results_file_is_parsed() {
        let text = r#"{"measured_at": "2026-01-31 12:00:00", "machine": "2 cores",
            "systems": ["raftmq", "DLedger"], "rows": [{"title": "64 in flight", "unit": "msgs/s",
            "more_is_better": true, "floor": "60 k/s", "values": [70000.5, null]}]}"#;
        let beside = parse(text).unwrap();
        assert_eq!(beside.systems, ["raftmq", "DLedger"]);
        assert_eq!(beside.rows[0].values, [Some(70_000.5), None]);
        let error = parse("[]").unwrap_err();
        let error = ReportError::Beside { file: "a.json".into(), source: error }.to_string();
        assert!(error.contains("a.json") && error.contains("--results"), "{error}");
    }
}
