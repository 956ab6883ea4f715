//! The released form of [`crate::Configuration`], which programs may also implement.

use std::path::Path;

use super::remark::{Finding, Remark, findings, remarks};
use crate::{
    BrokerConfig, ConfigError, Environment, KeySpec, NamesrvConfig, Problem, Properties,
    ProxyConfig, Warning,
};

/// A configuration read from properties.
pub trait Configuration: Sized {
    /// All keys of the configuration.
    fn keys() -> &'static [KeySpec] {
        &[]
    }

    /// Reads `properties` and checks the rules between keys.
    fn from_properties(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(Self, Vec<Finding>), Problem>;

    /// Like [`Configuration::from_properties`], but returns all warnings about the configuration.
    fn with_remarks(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(Self, Vec<Remark>), Problem> {
        let (config, findings) = Self::from_properties(properties, environment)?;
        Ok((config, findings.into_iter().map(Remark::from).collect()))
    }

    /// Parses `text` without machine-dependent defaults. For tests and programs that embed the broker.
    fn from_text(text: &str) -> Result<Self, ConfigError> {
        <Adapter<Self> as crate::Configuration>::from_text(text).map(|read| read.0)
    }

    /// Reads the file at `path`. `overrides` from the command line take precedence.
    fn load(path: &Path, overrides: &[(&str, &str)]) -> Result<Self, ConfigError> {
        <Adapter<Self> as crate::Configuration>::load(path, overrides).map(|read| read.0)
    }

    /// The configuration without a file: defaults and `overrides`.
    fn without_file(overrides: &[(&str, &str)]) -> Result<Self, ConfigError> {
        <Adapter<Self> as crate::Configuration>::without_file(overrides).map(|read| read.0)
    }
}

/// Lets the current trait read an implementer of the released one.
struct Adapter<C>(C);

impl<C: Configuration> crate::Configuration for Adapter<C> {
    fn keys() -> &'static [KeySpec] {
        C::keys()
    }

    fn with_warnings(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(Self, Vec<Warning>), Problem> {
        let (config, remarks) = C::with_remarks(properties, environment)?;
        Ok((Adapter(config), remarks.into_iter().map(Remark::into_warning).collect()))
    }
}

macro_rules! released_configuration {
    ($config:ty) => {
        impl Configuration for $config {
            fn keys() -> &'static [KeySpec] {
                Self::KEYS
            }

            fn from_properties(
                properties: &Properties,
                environment: &Environment,
            ) -> Result<(Self, Vec<Finding>), Problem> {
                let (config, remarks) = Self::with_remarks(properties, environment)?;
                Ok((config, findings(remarks)))
            }

            fn with_remarks(
                properties: &Properties,
                environment: &Environment,
            ) -> Result<(Self, Vec<Remark>), Problem> {
                let (config, warnings) =
                    crate::Configuration::with_warnings(properties, environment)?;
                Ok((config, remarks(warnings)))
            }
        }
    };
}

released_configuration!(BrokerConfig);
released_configuration!(NamesrvConfig);
released_configuration!(ProxyConfig);

impl NamesrvConfig {
    /// [`Configuration::from_properties`], for callers that do not import the trait.
    pub fn from_properties(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(NamesrvConfig, Vec<Finding>), Problem> {
        <Self as Configuration>::from_properties(properties, environment)
    }
}
