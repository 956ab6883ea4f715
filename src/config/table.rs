//! The table of keys. One row defines a setting's field, its parsing, its range check and its documentation, and
//! makes the key known.
//!
//! Invariant: each key that is documented as effective has a field, and each field has exactly one row.

use raftmq_protocol::credentials::Secret;

use super::error::Problem;
use super::properties::Properties;
use super::setting::Setting;

/// The values that a key takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Allowed {
    /// Every value that its type can parse.
    Any,
    /// Whole numbers between these bounds, bounds included.
    Between(i64, i64),
}

/// Attributes of a broker key in addition to its [`KeySpec`]. Whether a key is secret depends on its type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyTrait {
    /// An address, path or credential of one member.
    Member,
    /// Should be equal on all members. Each member uses its own file's value, and `doctor` reports differences.
    Equal,
    /// The value is in the group's log, and can be changed at run time: see [`crate::group`].
    Group,
    /// The key is printed by the `-m` option.
    Important,
    /// A missing or mistyped key changes where or how messages are stored, contrary to what the operator expects.
    Costly,
}

/// The definition of one configuration key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeySpec {
    /// The heading under which the key stands in the reference.
    pub section: &'static str,
    /// The name of the key in the file.
    pub key: &'static str,
    /// Older spellings of the key, which are accepted too.
    pub aliases: &'static [&'static str],
    /// The field of the typed configuration.
    pub field: &'static str,
    /// The default as text. It is empty when the default follows from other settings; `meaning` then explains it.
    pub default: &'static str,
    /// The unit, or an empty string.
    pub unit: &'static str,
    /// The values that the key takes.
    pub allowed: Allowed,
    /// Whether the value must not be logged or printed.
    pub is_secret: bool,
    /// The effect of the setting.
    pub meaning: &'static str,
}

impl KeySpec {
    /// The key's value from `properties`, or its default.
    pub fn read<T: Setting>(&self, properties: &Properties) -> Result<T, Problem> {
        let given = self.names().find_map(|name| properties.get(name));
        let text = given.filter(|text| !text.is_empty()).unwrap_or(self.default);
        let bad = |expected: String| Problem::Value {
            key: self.key.to_owned(),
            value: if self.is_secret { Secret::MASK } else { text }.to_owned(),
            expected,
        };
        if let (true, Allowed::Between(least, most)) = (T::NUMERIC, self.allowed) {
            let number = text.parse::<i64>().ok();
            if number.is_none_or(|number| number < least || number > most) {
                let unit = if self.unit.is_empty() { "" } else { " " };
                return Err(bad(format!(
                    "a whole number from {least} to {most}{unit}{}",
                    self.unit
                )));
            }
        }
        T::parse(text).map_err(bad)
    }

    /// The key and its older spellings, the preferred one first.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        std::iter::once(self.key).chain(self.aliases.iter().copied())
    }
}

/// Declares a typed configuration and its key table in one place. Each row has the form `[traits] field: Type = "key" |
/// "alias", "default", "unit", allowed, "meaning";`. Fields in braces after the struct name are derived and have no
/// key.
macro_rules! settings {
    (
        $(#[$attribute:meta])* $name:ident $({ $($(#[$doc:meta])* $derived:ident: $derived_kind:ty,)* })?;
        $($section:literal => {
            $($([$($trait:ident),+])? $field:ident: $kind:ty = $key:literal $(| $alias:literal)*, $default:literal,
                $unit:literal, $allowed:expr, $meaning:literal;)*
        })*
    ) => {
        $(#[$attribute])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $name {
            $($(#[doc = $meaning] pub $field: $kind,)*)*
            $($($(#[$doc])* pub $derived: $derived_kind,)*)?
        }

        impl $name {
            /// Every key, in the order of the reference.
            pub const KEYS: &'static [$crate::KeySpec] = &[
                $($($crate::KeySpec {
                    section: $section,
                    key: $key,
                    aliases: &[$($alias),*],
                    field: stringify!($field),
                    default: $default,
                    unit: $unit,
                    allowed: $allowed,
                    is_secret: <$kind as $crate::Setting>::SECRET,
                    meaning: $meaning,
                },)*)*
            ];

            /// The traits of each key, in the order of `KEYS`.
            #[allow(dead_code, reason = "only a broker's keys have traits")]
            pub(crate) const TRAITS: &'static [&'static [$crate::KeyTrait]] =
                &[$($(&[$($($crate::KeyTrait::$trait),+)?],)*)*];

            /// Reads every field, without checking the rules between keys.
            pub(crate) fn read(
                properties: &$crate::Properties,
            ) -> Result<$name, $crate::Problem> {
                let mut rows = Self::KEYS.iter();
                $($(let $field: $kind = rows
                    .next()
                    .expect("the table has one row for each field")
                    .read(properties)?;)*)*
                Ok($name { $($($field,)*)* $($($derived: Default::default(),)*)? })
            }

            /// Every key with the value in effect, in the order of the reference.
            pub fn effective(&self) -> Vec<(&'static $crate::KeySpec, String)> {
                let values = [$($($crate::Setting::render(&self.$field),)*)*];
                Self::KEYS.iter().zip(values).collect()
            }
        }
    };
}
pub(super) use settings;
