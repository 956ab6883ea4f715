//! Refuses a request that the group's feature level does not allow yet.

use raftmq_protocol::code::response;

use crate::request::answer::Failure;

/// Rejects a request that needs a higher level than the group has. The response names the request as `what`. Members of
/// an earlier version do not know the request, and refuse it with the same code.
pub fn require(group_level: u32, needed: u32, what: &str) -> Result<(), Failure> {
    if group_level >= needed {
        return Ok(());
    }
    let remark = format!(
        "{what} needs feature level {needed}, and the group is at {group_level}: upgrade all of its \
         members, then run raftmq admin raiseFeatureLevel"
    );
    Err(Failure::new(response::REQUEST_CODE_NOT_SUPPORTED, remark))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feature_above_the_groups_level_is_rejected_with_upgrade_advice() {
        assert_eq!(require(2, 2, "recall"), Ok(()));
        let refused = require(1, 2, "recall").unwrap_err();
        assert_eq!(refused.code, response::REQUEST_CODE_NOT_SUPPORTED);
        assert_eq!(
            refused.remark,
            "recall needs feature level 2, and the group is at 1: upgrade all of its members, then \
             run raftmq admin raiseFeatureLevel"
        );
    }
}
