//! The regression runs in `tests/found.txt`: the parameters of runs that once found a bug.
//!
//! An entry is a paragraph of `name=value` words, named after the fields of [`Parameters`]. A name alone means `true`,
//! and an absent one has the default below. Lines that begin with `#` are comments.
//!
//! Invariant: an entry's parameters do not depend on what its seed draws. So a default never changes, and the default
//! of a new parameter is the behaviour from before it existed.

use raftmq_base::hooks::threshold::Threshold;

use crate::faults::Kind;
use crate::features::Features;
use crate::machine::DiskSpeed;
use crate::parameters::Parameters;

/// Read at run time, so a new entry needs no build.
const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/found.txt");
const LINE_BYTES_MAX: usize = 120;

macro_rules! stored_fields {
    ($($field:ident = $default:expr,)*) => {
        fn defaults() -> Parameters {
            // No seed draws the last three.
            Parameters { $($field: $default,)* member_settings: Vec::new(), send_period: None, bug: None }
        }

        fn set(parameters: &mut Parameters, name: &str, value: &str) -> Option<()> {
            match name {
                $(stringify!($field) => parameters.$field = Value::read(value)?,)*
                _ => return None,
            }
            Some(())
        }

        fn values(parameters: &Parameters) -> Vec<(&'static str, String)> {
            vec![$((stringify!($field), parameters.$field.write()),)*]
        }
    };
}

stored_fields! {
    seed = 0,
    groups = 1,
    members = 3,
    producers = 1,
    consumers = 1,
    queues = 1,
    election_timeout_ms = 500,
    heartbeat_interval_ms = 50,
    segment_bytes = 65_536,
    extent_bytes = 65_536,
    entry_bytes_max = 4_096,
    memory_budget_bytes = 6_291_456,
    checkpoint_interval_bytes = 65_536,
    apply_lag_ms = 0,
    buggify = false,
    flush_async = false,
    ends_in_power_loss = false,
    retention = false,
    lean = false,
    body_bytes_max = 64,
    delay_levels_s = [1, 2, 3],
    delayed_one_in = 0,
    attempts_max = None,
    lockers = 0,
    in_order = 0,
    polled = 0,
    resets = false,
    transactions = false,
    timers = false,
    light_queues = false,
    pop_consumers = 0,
    lite_consumers = 0,
    copies = false,
    deletions = false,
    restless = false,
    thresholds = Vec::new(),
    register_period_ms = 10_000,
    broker_expiry_ms = 120_000,
    flips = false,
    send_pause_ms = 20,
    network_ms = (1, 2),
    disk = disk_speed((500, 1_000)),
    fault_pause_ms = 2_000,
    safety_seconds = 30,
    epilogue = None,
    more_settings = "",
    faults = Vec::new(),
    features = Features::default(),
}

/// Returns all regression runs.
///
/// # Errors
/// When the file cannot be read, or an entry is invalid.
pub fn all() -> Result<Vec<Parameters>, String> {
    let text = std::fs::read_to_string(FILE).map_err(|error| error.to_string());
    text.and_then(|text| parse(&text)).map_err(|error| format!("{FILE}: {error}"))
}

/// Returns the regression run with this seed.
///
/// # Errors
/// As [`all`], and when there is no such run.
pub fn of(seed: u64) -> Result<Parameters, String> {
    let run = all()?.into_iter().find(|run| run.seed == seed);
    run.ok_or_else(|| format!("{FILE} has no seed {seed}"))
}

/// Parses entries. Each begins with its seed. A line that ends in a comma continues on the next.
///
/// # Errors
/// When a name or a value is unknown, or a seed has two entries.
pub fn parse(text: &str) -> Result<Vec<Parameters>, String> {
    let lines = Vec::from_iter(text.lines().filter(|line| !line.starts_with('#')));
    let mut runs = Vec::new();
    for word in lines.join("\n").replace(",\n", ",").split_whitespace() {
        let (name, value) = word.split_once('=').unwrap_or((word, "true"));
        if name == "seed" {
            runs.push(defaults());
        }
        let (run, earlier) = runs.split_last_mut().ok_or("an entry begins with its seed")?;
        set(run, name, value).ok_or_else(|| format!("{word} is not a valid parameter"))?;
        if earlier.iter().any(|other| other.seed == run.seed) {
            return Err(format!("seed {} has two entries", run.seed));
        }
    }
    Ok(runs)
}

/// Formats a run's parameters as an entry.
pub fn entry(parameters: &Parameters) -> String {
    let defaults = values(&defaults());
    let changed =
        values(parameters).into_iter().filter(|it| it.0 == "seed" || !defaults.contains(it));
    let (mut text, mut line) = (String::new(), String::new());
    for (name, value) in changed {
        let word = if value == "true" { format!("{name} ") } else { format!("{name}={value} ") };
        for piece in word.split_inclusive(',') {
            if line.len() + piece.len() > LINE_BYTES_MAX {
                text = text + line.trim_end() + "\n";
                line.clear();
            }
            line.push_str(piece);
        }
    }
    text + line.trim_end()
}

fn disk_speed((least_us, most_us): (u64, u64)) -> DiskSpeed {
    DiskSpeed { least_us, most_us, stalled: false, short: false }
}

/// A parameter's value, as text without spaces.
trait Value: Sized {
    fn read(text: &str) -> Option<Self>;
    fn write(&self) -> String;
}

macro_rules! plain_values {
    ($($plain:ty),*) => {$(
        impl Value for $plain {
            fn read(text: &str) -> Option<Self> {
                text.parse().ok()
            }

            fn write(&self) -> String {
                self.to_string()
            }
        }
    )*};
}

plain_values!(bool, i32, u64, usize, Features);

impl<T: Value> Value for Option<T> {
    fn read(text: &str) -> Option<Self> {
        T::read(text).map(Some)
    }

    fn write(&self) -> String {
        self.as_ref().map(T::write).unwrap_or_default()
    }
}

impl<T: Value> Value for Vec<T> {
    fn read(text: &str) -> Option<Self> {
        text.split(',').map(T::read).collect()
    }

    fn write(&self) -> String {
        Vec::from_iter(self.iter().map(T::write)).join(",")
    }
}

impl Value for [u64; 3] {
    fn read(text: &str) -> Option<Self> {
        Vec::<u64>::read(text)?.try_into().ok()
    }

    fn write(&self) -> String {
        self.to_vec().write()
    }
}

impl<A: Value, B: Value> Value for (A, B) {
    fn read(text: &str) -> Option<Self> {
        let (first, second) = text.split_once(':')?;
        A::read(first).zip(B::read(second))
    }

    fn write(&self) -> String {
        format!("{}:{}", self.0.write(), self.1.write())
    }
}

impl Value for DiskSpeed {
    fn read(text: &str) -> Option<Self> {
        Value::read(text).map(disk_speed)
    }

    fn write(&self) -> String {
        (self.least_us, self.most_us).write()
    }
}

impl Value for Kind {
    fn read(text: &str) -> Option<Self> {
        Kind::ALL.iter().copied().find(|kind| kind.name() == text)
    }

    fn write(&self) -> String {
        self.name().to_owned()
    }
}

impl Value for Threshold {
    fn read(text: &str) -> Option<Self> {
        let all = [
            Self::ListedTopics,
            Self::PlainTopics,
            Self::RecentTopics,
            Self::ListedClients,
            Self::TailBytes,
            Self::HourMs,
            Self::BootstrapLevel,
        ];
        all.into_iter().find(|threshold| threshold.write() == text)
    }

    fn write(&self) -> String {
        format!("{self:?}")
    }
}

/// Configuration lines, each ended by a semicolon.
impl Value for &'static str {
    fn read(text: &str) -> Option<Self> {
        Some(text.replace(';', "\n").leak())
    }

    fn write(&self) -> String {
        self.replace('\n', ";")
    }
}
