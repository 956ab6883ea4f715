//! This version refuses a store whose feature level is above its own, and leaves it unchanged.

mod store;

use std::process::Command;

use raftmq_state_machine::state::LEVEL;

use self::store::{Ending, NEWER_FORMAT_EXIT_CODE, Store};
use crate::support::cluster::built;

#[test]
fn a_store_of_a_higher_feature_level_is_refused_and_left_unchanged() {
    for level in [LEVEL + 1, LEVEL + 2] {
        for ending in [Ending::Killed, Ending::Stopped] {
            let store = Store::raised(built(), level, ending);
            let before = store.checksums();

            let mut member = store.spawn(built(), "refusing");
            assert_eq!(member.wait().code(), Some(NEWER_FORMAT_EXIT_CODE), "{}", member.tail());
            let reason = match ending {
                Ending::Killed => {
                    format!("needs feature level {level}, this program knows {LEVEL}")
                }
                Ending::Stopped => format!("the state has format {}", level + 1),
            };
            assert!(member.said(&reason), "{}", member.tail());

            let mut inspect = Command::new(built());
            let listed =
                inspect.arg("inspect").arg(store.root()).arg("--entries").output().unwrap();
            let problem = String::from_utf8_lossy(&listed.stderr);
            assert!(problem.contains(&format!("needs feature level {level};")), "{problem}");
            assert!(!listed.status.success());

            assert_eq!(store.checksums(), before, "level {level}, {ending:?}");
        }
    }
}
