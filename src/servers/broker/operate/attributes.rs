//! Attributes of topics and groups. Tools change them one by one: `+key` with a value, or `-key`.
//!
//! Attributes that a change does not name are preserved. An attribute that would have no effect is rejected,
//! but can be removed if an earlier release stored it. User-defined labels are stored.

use std::collections::BTreeMap;

use raftmq_protocol::attributes::{AttributeError, Attributes as Known};

use crate::request::answer::Failure;

/// Attributes by key.
pub type Attributes = BTreeMap<String, String>;

/// Applies changes that are given as one text: `+key=value,-key`.
pub fn changed_by_text(
    known: Known,
    attributes: Attributes,
    changes: &str,
) -> Result<Attributes, Failure> {
    let changes = changes.split(',').map(str::trim).filter(|change| !change.is_empty());
    changed(
        known,
        attributes,
        changes.map(|change| match change.split_once('=') {
            Some((key, value)) => (key, Some(value)),
            None => (change, None),
        }),
    )
}

/// Applies changes that are given as pairs. A key that is to be removed has an empty value.
pub fn changed_by_pairs(
    known: Known,
    attributes: Attributes,
    changes: &Attributes,
) -> Result<Attributes, Failure> {
    changed(
        known,
        attributes,
        changes.iter().map(|(key, value)| (key.as_str(), Some(value.as_str()))),
    )
}

fn changed<'c>(
    known: Known,
    mut attributes: Attributes,
    changes: impl Iterator<Item = (&'c str, Option<&'c str>)>,
) -> Result<Attributes, Failure> {
    let invalid = |error: AttributeError| Failure::invalid(error.to_string());
    for (change, value) in changes {
        match (change.strip_prefix('+'), change.strip_prefix('-'), value) {
            (Some(key), _, Some(value)) if !key.is_empty() => {
                match Known::is_label(key, value) {
                    true => tracing::warn!(
                        ?key,
                        "an unknown attribute is stored as a label, without effect"
                    ),
                    false => known.check(key, value).map_err(invalid)?,
                }
                attributes.insert(key.to_owned(), value.to_owned());
            }
            (_, Some(key), None | Some("")) if !key.is_empty() => {
                if attributes.remove(key).is_none() && !Known::is_label(key, "") {
                    known.check_key(key).map_err(invalid)?;
                }
            }
            _ => {
                let change = [change, value.unwrap_or_default()].join("=");
                let remark = format!("attribute change {change:?} is neither +key=value nor -key");
                return Err(Failure::invalid(remark));
            }
        }
    }
    Ok(attributes)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use raftmq_protocol::attributes::OF_GROUPS;

    use super::*;

    fn attributes<const N: usize>(pairs: [(&str, &str); N]) -> Attributes {
        pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn consumer_group_attributes_are_added_with_plus_and_removed_with_minus() {
        let before = attributes([("a", "1"), ("d", "4")]);
        let after = attributes([("priority.factor", "2"), ("lite.bind.topic", "x=y"), ("d", "4")]);
        assert_eq!(
            changed_by_text(
                OF_GROUPS,
                before.clone(),
                "+priority.factor=2, -a,+lite.bind.topic=x=y"
            )
            .unwrap(),
            after
        );
        let pairs =
            attributes([("+priority.factor", "2"), ("-a", ""), ("+lite.bind.topic", "x=y")]);
        assert_eq!(changed_by_pairs(OF_GROUPS, before, &pairs).unwrap(), after);
    }

    #[test]
    fn malformed_or_unknown_attribute_changes_are_rejected() {
        for bad in [
            "priority.factor=2",
            "+priority.factor",
            "-",
            "+=2",
            "-priority.factor=2",
            "+priority.facter=2",
            "-priority.facter",
        ] {
            assert!(changed_by_text(OF_GROUPS, Attributes::new(), bad).is_err(), "{bad}");
        }
        assert!(changed_by_pairs(OF_GROUPS, Attributes::new(), &attributes([("b", "2")])).is_err());
    }
}
