//! A broker group's audit log, as the history of each user, consumer group and topic.

use std::collections::BTreeMap;

use raftmq_client::{Admin, ClientError};
use raftmq_protocol::body::{AuditLog, ChangeRecord};

/// How much of a user's description is compared. Brokers cut it at 4,096 bytes, which include any note on its password.
const COMPARED_BYTES_MAX: usize = 3_968;

#[derive(Debug, Clone)]
pub struct ChangeLog {
    by_resource: BTreeMap<String, Vec<ChangeRecord>>,
    /// Every change from this time on is recorded. `i64::MIN` if the log has dropped no record.
    pub complete_from_ms: i64,
}

/// A log of which nothing is known.
impl Default for ChangeLog {
    fn default() -> ChangeLog {
        ChangeLog { by_resource: BTreeMap::new(), complete_from_ms: i64::MAX }
    }
}

impl ChangeLog {
    /// Reads the log of the group at `address`.
    pub async fn read(admin: &Admin, address: &str) -> Result<ChangeLog, ClientError> {
        Ok(ChangeLog::of(records_since(admin, address, 0).await?.records))
    }

    pub fn of(records: Vec<ChangeRecord>) -> ChangeLog {
        let first = records.first().filter(|it| it.number > 0);
        let complete_from_ms = first.map_or(i64::MIN, |it| it.timestamp);
        let mut by_resource: BTreeMap<String, Vec<ChangeRecord>> = BTreeMap::new();
        // Settings are JSON. An offset reset names its consumer group too, and changes no setting.
        let is_of_settings =
            |it: &ChangeRecord| it.before.starts_with('{') || it.after.starts_with('{');
        for mut record in records.into_iter().filter(is_of_settings) {
            if record.resource.starts_with("User:") {
                // One record's `after` has to equal the next one's `before`.
                record.after = ChangeRecord::without_password_change(&record.after);
                for text in [&mut record.before, &mut record.after] {
                    text.truncate(text.floor_char_boundary(COMPARED_BYTES_MAX));
                }
            }
            by_resource.entry(record.resource.clone()).or_default().push(record);
        }
        ChangeLog { by_resource, complete_from_ms }
    }

    /// Returns the changes of a resource such as `User:ann`, oldest first.
    pub fn of_resource(&self, resource: &str) -> &[ChangeRecord] {
        self.by_resource.get(resource).map_or(&[], Vec::as_slice)
    }
}

/// Reads all pages of a group's audit log, from the record with the number `from`.
pub async fn records_since(
    admin: &Admin,
    address: &str,
    mut from: u64,
) -> Result<AuditLog, ClientError> {
    let mut records = Vec::new();
    loop {
        let page = admin.audit_log(address, from).await?;
        match page.records.last().filter(|it| it.number >= from) {
            Some(last) => from = last.number + 1,
            None => return Ok(AuditLog { records, ..page }),
        }
        records.extend(page.records);
    }
}
