//! The check before other members take over a group's messages: in a recovery, a restore, a switch of sites, or as an
//! added group.
//!
//! Only evidence of a loss refuses a command. Everything else, silence included, is a warning.

use std::fmt;

use crate::group::BrokerGroupSettings;
use crate::{BrokerConfig, TieredStorageLevel};

/// What the check compares of a group, or of the member that is to follow it.
#[derive(Debug, Clone)]
pub struct Profile {
    pub name: String,
    /// The values in effect of a group, or those in a member's file.
    pub settings: BrokerGroupSettings,
    pub has_accounts: bool,
    pub has_key: bool,
    /// Whether some messages are only in the archive.
    pub has_tiers: bool,
    pub group_address: Option<String>,
    pub used_percent: u8,
}

impl Profile {
    /// The profile that a config file gives, before any disk is used.
    pub fn of_file(name: &str, config: &BrokerConfig) -> Profile {
        Profile {
            name: name.to_owned(),
            settings: BrokerGroupSettings::of(config),
            has_accounts: config.authentication_enabled,
            has_key: !config.encryption_key_file.as_os_str().is_empty(),
            has_tiers: false,
            group_address: config.group_address.0.clone(),
            used_percent: 0,
        }
    }
}

/// The findings of the check.
#[derive(Debug, Clone, Default)]
pub struct Preflight {
    pub warnings: Vec<String>,
    /// What the command would lose beyond what the manual announces.
    pub losses: Vec<String>,
}

impl Preflight {
    /// Compares a member with the group that it follows.
    pub fn compare(&mut self, group: &Profile, next: &Profile) {
        let name = &next.name;
        for (key, kept, shorter) in group.settings.shortened_by(next.settings) {
            self.warnings.push(format!(
                "the file of {name} has {key}={shorter}, and {key}={kept} applies: correct the file"
            ));
        }
        if (group.settings.has_archive || group.has_tiers) && !next.settings.has_archive {
            let lacks = format!(
                "the file of {name} names no archive (tieredStoreFilePath or objectStoreBucket)"
            );
            match group.has_tiers
                || group.settings.tiered_storage_level == TieredStorageLevel::NotInDisk
            {
                true => self.losses.push(format!("{lacks}, where older messages are kept")),
                false => self.warnings.push(format!("{lacks}, so nothing is backed up")),
            }
        }
        if group.has_accounts && !next.has_accounts {
            self.warnings.push(format!(
                "{} has accounts, and {name} admits everybody: set authenticationEnabled",
                group.name
            ));
        }
        if group.has_key && !next.has_key {
            self.warnings
                .push(format!("{} is encrypted, and {name} has no encryptionKeyFile", group.name));
        }
        if group.group_address.is_some() && next.group_address.is_none() {
            self.warnings
                .push(format!("{name} has no groupAddress, so clients get its own address"));
        }
    }

    /// Checks that a majority of the next voters has room.
    pub fn check_room(&mut self, group: &Profile, voters: &[Profile]) {
        let settings = voters
            .iter()
            .map(|it| it.settings)
            .fold(group.settings, BrokerGroupSettings::merge_max_retention);
        let full = Vec::from_iter(
            voters.iter().filter(|it| it.used_percent >= settings.disk_space_clean_forcibly_ratio),
        );
        let deletes = settings.clean_file_forcibly_enable
            && !group.has_tiers
            && 2 * full.len() >= voters.len();
        for Profile { name, used_percent, .. } in full {
            let what = format!("the disk of {name} is {used_percent} % full");
            match deletes {
true => self.losses.push(format!("{what}, so messages would be deleted early: free space, or set cleanFileForciblyEnable=false")),
false => self.warnings.push(what),
}
        }
    }

    /// Checks the number of voters.
    pub fn check_voters(&mut self, before: usize, after: usize) {
        if after < before {
            self.warnings.push(format!("the number of voters is {after} instead of {before}"));
        }
    }

    /// Decides whether the command goes on.
    ///
    /// # Errors
    /// The refusal, if there is a loss and the operator has not forced it.
    pub fn verdict(&self, is_forced: bool) -> Result<(), String> {
        match is_forced || self.losses.is_empty() {
            true => Ok(()),
            false => Err(format!("{}. --force accepts that", self.losses.join("; "))),
        }
    }
}

/// One line for each finding.
impl fmt::Display for Preflight {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let escaped = raftmq_base::output::escaped;
        self.warnings.iter().try_for_each(|it| writeln!(f, "warning   {}", escaped(it)))?;
        self.losses.iter().try_for_each(|it| writeln!(f, "loss      {}", escaped(it)))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::Configuration as _;

    fn profile(lines: &str, used_percent: u8) -> Profile {
        let settings = BrokerGroupSettings::of(&BrokerConfig::from_text(lines).unwrap());
        Profile {
            name: "n0".to_owned(),
            settings,
            has_accounts: false,
            has_key: false,
            has_tiers: false,
            group_address: None,
            used_percent,
        }
    }

    #[test]
    fn an_older_file_is_a_warning_and_refuses_only_if_it_hides_tiered_messages() {
        let group = Profile {
            has_accounts: true,
            ..profile("fileReservedTime=8760\ntieredStoreFilePath=/a", 0)
        };
        for has_tiers in [false, true] {
            let mut found = Preflight::default();
            found.compare(&Profile { has_tiers, ..group.clone() }, &profile("", 0));
            for named in ["fileReservedTime=8760 applies", "no archive", "authenticationEnabled"] {
                assert!(found.to_string().contains(named), "{found}");
            }
            assert_eq!((found.verdict(false).is_err(), found.verdict(true)), (has_tiers, Ok(())));
        }
    }

    #[test]
    fn full_disks_of_the_next_voters_refuse_only_if_they_would_delete_messages() {
        let refuses = |lines, used: &[u8]| {
            let (mut found, voters) =
                (Preflight::default(), used.iter().map(|it| profile(lines, *it)));
            found.check_room(&profile("", 0), &Vec::from_iter(voters));
            found.verdict(false).is_err()
        };
        assert!(refuses("", &[90]) && refuses("", &[90, 90, 10]));
        assert!(!refuses("", &[90, 10, 10]) && !refuses("cleanFileForciblyEnable=false", &[90]));
    }
}
