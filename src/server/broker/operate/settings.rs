//! Changing settings of a broker while it runs (25).

use crate::broker::answer::{Failure, Outcome, success};
use crate::broker::audit;
use crate::broker::core::Core;

/// The largest body of a change, in bytes.
const CHANGE_BYTES_MAX: usize = 64 << 10;

/// Changes settings of this member only.
pub async fn update(core: &Core, change: &[u8]) -> Outcome {
    if change.len() > CHANGE_BYTES_MAX {
        let remark = format!("the change is longer than {CHANGE_BYTES_MAX} bytes");
        return Err(Failure::invalid(remark));
    }
    let text = std::str::from_utf8(change)
        .map_err(|error| Failure::invalid(format!("the change is not UTF-8 text: {error}")))?;
    let before = core.live.text();
    core.live.update(text)?;
    tracing::warn!(
        broker = core.config.broker_name,
        change = text.trim(),
        "an operator changed settings of this member; they last until it ends, and its file is \
         unchanged"
    );
    let member = format!("settings of member {}", core.config.member_id());
    audit::note(core, member, Some(before), Some(core.live.text())).await;
    Ok(success())
}
