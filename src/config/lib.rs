//! Reads RocketMQ's properties files into typed settings.
//!
//! Every key is one row of a table (`broker.rs`, `namesrv.rs`, `proxy.rs`). The row defines the typed field, the
//! range check and the entry in the reference under `conf/`, and makes the key known, so that unknown keys get a
//! warning. Files of RocketMQ users work unchanged: keys that have no effect here are logged and skipped. Only a key
//! that would be unsafe to skip is refused. `start.rs` has the further rules for a server that is about to start.
//!
//! Invariant: a configuration that was read satisfies every rule between its keys.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

use std::collections::BTreeMap;
use std::path::Path;

use raftmq_base::text_file;

mod access;
mod alone;
mod broker;
mod broker_file;
mod broker_rules;
mod budget;
mod delay_levels;
pub mod directory;
mod environment;
mod error;
pub mod group;
mod group_address;
mod ignored;
mod misread_paths;
mod namesrv;
pub mod own_name;
pub mod preflight;
mod properties;
mod proxy;
mod reference;
pub mod secret_files;
mod setting;
mod shared_file;
mod start;
mod storage;
mod switches;
mod table;
mod tls;
mod tolerated;
mod warning;

pub use broker::BrokerConfig;
pub use broker_file::ROLE_FACTS;
pub use budget::MemoryShares;
pub use delay_levels::DelayLevels;
pub use environment::Environment;
pub use error::{ConfigError, Problem};
pub use namesrv::{LOCKED_KEYS, NamesrvConfig, RESTART_KEYS};
pub use properties::{Properties, PropertiesError, replace_line, replace_line_in_file};
pub use proxy::ProxyConfig;
pub use reference::{effective, reference};
pub use setting::{
    FlushDiskType, Hours, MemberIds, MetricsExporterType, PeerAddress, Setting, split_host_port,
};
pub use start::{ServerConfig, TRUSTED_NETWORKS_ADVICE};
pub use storage::{Paths, TieredStorageLevel};
pub use table::{Allowed, KeySpec, KeyTrait};
pub use warning::Warning;

pub use raftmq_net::tls_settings::{
    CertificateFiles, ClientAuth, DialSettings, KeyPassword, KeyPasswords, MemberTls, TlsMode,
    TlsProtocols, TlsRules, TlsSettings,
};

/// A configuration read from properties.
pub trait Configuration: Sized {
    /// All keys of the configuration.
    fn keys() -> &'static [KeySpec];

    /// Parses the text of a file.
    fn properties(text: &str) -> Result<Properties, Problem> {
        Ok(Properties::parse(text)?)
    }

    /// Reads `properties` and checks the rules between keys.
    fn with_warnings(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(Self, Vec<Warning>), Problem>;

    /// Learns which values of its file were coerced.
    fn note_coercions(&mut self, _coercions: &[Warning]) {}

    /// Parses `text` without machine-dependent defaults. For tests and programs that embed the broker.
    fn from_text(text: &str) -> Result<Self, ConfigError> {
        read("text", text, &[], &Environment::fixed(), no_check)
    }

    /// Reads the file at `path`. `overrides` from the command line take precedence.
    fn load(path: &Path, overrides: &[(&str, &str)]) -> Result<Self, ConfigError> {
        load(Some(path), overrides, no_check)
    }

    /// The configuration without a file: defaults and `overrides`.
    fn without_file(overrides: &[(&str, &str)]) -> Result<Self, ConfigError> {
        load(None, overrides, no_check)
    }
}

/// Further rules for a configuration, which also see what its file has set.
type Check<C> = fn(&C, &Properties) -> Result<(), Problem>;

#[allow(clippy::unnecessary_wraps, reason = "it is a `Check`")]
fn no_check<C>(_: &C, _: &Properties) -> Result<(), Problem> {
    Ok(())
}

fn load<C: Configuration>(
    path: Option<&Path>,
    overrides: &[(&str, &str)],
    check: Check<C>,
) -> Result<C, ConfigError> {
    let environment = Environment::of_process();
    let Some(path) = path else { return read("command line", "", overrides, &environment, check) };
    let origin = path.display().to_string();
    let text = text_file::read_with_comments(path, |text| C::properties(text).ok())
        .map_err(|error| ConfigError { origin: origin.clone(), problem: error.into() })?;
    read(&origin, &text, overrides, &environment, check)
}

fn read<C: Configuration>(
    origin: &str,
    text: &str,
    overrides: &[(&str, &str)],
    environment: &Environment,
    check: Check<C>,
) -> Result<C, ConfigError> {
    let in_origin = |problem| ConfigError { origin: origin.to_owned(), problem };
    let (config, warnings) = interpret(text, overrides, environment, check).map_err(in_origin)?;
    for warning in &warnings {
        warning.log(origin);
    }
    Ok(config)
}

fn interpret<C: Configuration>(
    text: &str,
    overrides: &[(&str, &str)],
    environment: &Environment,
    check: Check<C>,
) -> Result<(C, Vec<Warning>), Problem> {
    let mut properties = C::properties(text)?;
    for (key, value) in overrides {
        properties.set(key, value);
    }
    environment.complete(&mut properties)?;
    misread_paths::check(&properties)?;
    secret_files::read(&mut properties, C::keys())?;
    let mut warnings = tolerated::coerce_like_rocketmq(&mut properties, C::keys());
    let (mut config, others) = C::with_warnings(&properties, environment)?;
    check(&config, &properties)?;
    config.note_coercions(&warnings);
    warnings.extend(others);
    // An unknown key may be a misspelt one with a secret.
    let may_be_shown = |key: &str| {
        C::keys().iter().any(|spec| !spec.is_secret && spec.names().any(|name| name == key))
    };
    let whole = properties.iter().filter(|(key, value)| {
        !error::quote_or_comment_hint(value).is_empty() && may_be_shown(key)
    });
    let taken = |(key, value): (&str, &str)| (key.to_owned(), error::without_secret(value));
    warnings.extend(whole.map(taken).map(|(key, value)| Warning::TakenWhole { key, value }));
    Ok((config, warnings))
}

/// Checks brokers that are to run in one process: no two may share a port, a directory or a held address.
pub fn check_together(brokers: &[(String, BrokerConfig)]) -> Result<(), ConfigError> {
    let mut ports: BTreeMap<u16, &str> = BTreeMap::new();
    let (mut directories, mut held) = (BTreeMap::new(), BTreeMap::new());
    for (origin, config) in brokers {
        let clash = |key, value: String, other: &str, fix: &str| ConfigError {
            origin: origin.clone(),
            problem: Problem::Contradiction {
                key,
                value,
                reason: format!("{other} has the same value"),
                fix: fix.to_owned(),
            },
        };
        for (key, port) in config.ports() {
            if let Some(other) = ports.insert(port, origin) {
                let fix = "use each port for one key of one broker";
                return Err(clash(key, port.to_string(), other, fix));
            }
        }
        if let Some(address) = config.held_address()
            && let Some(other) = held.insert(*address.ip(), origin)
        {
            return Err(clash(
                "groupAddress",
                address.ip().to_string(),
                other,
                "give each group its own IP address",
            ));
        }
        let directory = &config.store_path_root_dir;
        if let Some(other) = directories.insert(directory.clone(), origin) {
            let fix = "give each broker of this process its own directory";
            return Err(clash("storePathRootDir", directory.display().to_string(), other, fix));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
