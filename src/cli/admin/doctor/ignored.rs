//! Findings about settings that have no effect, so that messages are not kept as the operator expects.

use super::facts::BrokerReport;
use super::finding::{Finding, error, warning};
use super::group::Group;
use super::text::{advice, what};

impl Group<'_> {
    pub(super) fn ignored(&self, findings: &mut Vec<Finding>) {
        for (member, (_, said)) in &self.said {
            if let Some(keys) = listed(said, "misreadSwitches") {
                let what = what::misread_switches(keys);
                let advice = advice::write_true();
                // Only a member of release 0.1.2 starts with such an access switch, and it then serves everybody.
                let finding =
                    if keys.split(',').any(|key| key.starts_with("auth") || key.starts_with("acl"))
                    {
                        error
                    } else {
                        warning
                    };
                findings.push(finding(self.place(*member), what, advice));
            }
            if let Some(keys) = listed(said, "costlyIgnoredKeys") {
                findings.push(warning(
                    self.place(*member),
                    what::ignored_keys(keys),
                    advice::correct_keys(),
                ));
            }
        }
        let mut members = self.said.values();
        if let Some(attributes) =
            members.find_map(|(_, said)| listed(said, "ignoredTopicAttributes"))
        {
            findings.push(warning(
                self.name,
                what::ignored_attributes(attributes),
                advice::set_attributes_again(),
            ));
        }
    }
}

fn listed<'a>(said: &'a BrokerReport, key: &str) -> Option<&'a str> {
    said.runtime.get(key).map(String::as_str).filter(|list| !list.is_empty())
}

#[cfg(test)]
mod tests {
    use super::super::examine::tests::with;
    use super::super::finding::Severity;

    #[test]
    fn doctor_warns_about_ignored_config_keys_and_topic_attributes() {
        for (key, list) in [
            ("costlyIgnoredKeys", "storePathCommitLog"),
            ("ignoredTopicAttributes", "T:reserve.time"),
        ] {
            let finding = with(|said| drop(said.runtime.insert(key.into(), list.into())));
            assert!(finding.severity == Severity::Warning && finding.what.ends_with(list));
        }
    }

    #[test]
    fn misread_authentication_is_an_error() {
        let finding = with(|said| {
            drop(said.runtime.insert("misreadSwitches".into(), "authenticationEnabled".into()))
        });
        assert_eq!(finding.severity, Severity::Error);
    }
}
