//! Translates the targets in a `RUST_LOG` filter that was written for an earlier release.
//!
//! Invariant: such a filter still selects the same log lines. A module that logs gets a row here when it moves.

/// The former and the new path of each module that moved after one release.
type Moves = &'static [(&'static str, &'static str)];

const AFTER_53E8EB0: Moves = &[
    ("raftmq::", "raftmq_"),
    ("raftmq::access", "raftmq_engine::access"),
    ("raftmq::admin", "raftmq_tools::admin"),
    ("raftmq::bench", "raftmq_tools::bench"),
    ("raftmq::broker", "raftmq_server::broker"),
    ("raftmq::console", "raftmq_tools::console"),
    ("raftmq::contained", "raftmq_base::contained"),
    ("raftmq::host", "raftmq_engine::host"),
    ("raftmq::import", "raftmq_tools::import"),
    ("raftmq::metrics::http", "raftmq_server::monitoring"),
    ("raftmq::mirror", "raftmq_tools::mirror"),
    ("raftmq::open_files", "raftmq_base::open_files"),
    ("raftmq::quickstart", "raftmq_tools::quickstart"),
    ("raftmq::remoting", "raftmq_net::remoting"),
    ("raftmq::spare_port", "raftmq_net::spare_port"),
    ("raftmq::spare_thread", "raftmq_server::daemon::spare_thread"),
    ("raftmq::state", "raftmq_engine::state"),
    ("raftmq::stop", "raftmq_server::daemon::stop"),
    ("raftmq::store", "raftmq_engine::store"),
    ("raftmq::tls", "raftmq_net::tls"),
    ("raftmq::watchdog", "raftmq_server::daemon::watchdog"),
];

const AFTER_0B3E144: Moves = &[
    ("raftmq_server::config", "raftmq_config"),
    ("raftmq_server::front", "raftmq_front"),
    ("raftmq_server::namesrv", "raftmq_namesrv"),
];

const AFTER_21AB38E9: Moves = &[
    ("raftmq_config::finding", "raftmq_config::warning"),
    ("raftmq_config::remark", "raftmq_config::warning"),
    ("raftmq_engine", "raftmq_state_machine"),
    ("raftmq_front::grpc", "raftmq_grpc"),
    ("raftmq_net::tls::renewed", "raftmq_net::tls::reloadable"),
    ("raftmq_replication::owner", "raftmq_replication::raft_task"),
    ("raftmq_replication::repair::mend", "raftmq_replication::repair::repairer"),
    ("raftmq_server::broker", "raftmq_broker"),
    ("raftmq_server::broker::lead::comparison", "raftmq_broker::consistency::comparison"),
    ("raftmq_server::broker::lead::due", "raftmq_broker::delivery::due"),
    ("raftmq_server::broker::lead::duties", "raftmq_broker::role::duties"),
    ("raftmq_server::broker::lead::feature_level", "raftmq_broker::role::feature_level"),
    ("raftmq_server::broker::lead::history", "raftmq_broker::registration::history"),
    ("raftmq_server::broker::lead::kept_topics", "raftmq_broker::retention::kept_topics"),
    ("raftmq_server::broker::lead::name_servers", "raftmq_broker::registration::name_servers"),
    ("raftmq_server::broker::lead::old_timers", "raftmq_broker::retention::old_timers"),
    ("raftmq_server::broker::lead::pins", "raftmq_broker::retention::pins"),
    ("raftmq_server::broker::lead::preferred_leader", "raftmq_broker::role::preferred_leader"),
    ("raftmq_server::broker::lead::retention", "raftmq_broker::retention"),
    ("raftmq_server::broker::lead::revival", "raftmq_broker::delivery::revival"),
    ("raftmq_server::broker::lead::schedule", "raftmq_broker::delivery::schedule"),
    ("raftmq_server::broker::lead::transactions", "raftmq_broker::delivery::transactions"),
    ("raftmq_server::broker::lead::waiting_queues", "raftmq_broker::retention::waiting_queues"),
    ("raftmq_server::daemon", "raftmq_daemon"),
    ("raftmq_server::monitoring", "raftmq_broker::monitoring"),
    ("raftmq_tools::bench", "raftmq_bench"),
    ("raftmq_tools::chaos", "raftmq_harness::chaos"),
    ("raftmq_tools::console", "raftmq_admin::console"),
    ("raftmq_tools::mirror", "raftmq_mirror"),
    ("raftmq_tools::quickstart", "raftmq_harness::quickstart"),
];

const AFTER_ABB687F6: Moves = &[
    ("raft_log::files::standing", "raft_log::files::recovery_state"),
    ("raftmq_broker::answer", "raftmq_broker::request::answer"),
    ("raftmq_broker::audit", "raftmq_broker::access::audit"),
    ("raftmq_broker::auth", "raftmq_broker::access::auth"),
    ("raftmq_broker::consistency", "raftmq_broker::duties::consistency"),
    ("raftmq_broker::console", "raftmq_broker::server::console"),
    ("raftmq_broker::delivery", "raftmq_broker::duties::delivery"),
    ("raftmq_broker::disk", "raftmq_broker::member::disk"),
    ("raftmq_broker::drain", "raftmq_broker::clients::drain"),
    ("raftmq_broker::failover", "raftmq_broker::server::failover"),
    ("raftmq_broker::gateways::discovery", "raftmq_broker::other_groups::gateway_discovery"),
    ("raftmq_broker::group_settings", "raftmq_broker::duties::config_adoption"),
    ("raftmq_broker::grpc_port", "raftmq_broker::server::grpc_port"),
    ("raftmq_broker::keep", "raftmq_broker::server::keep"),
    ("raftmq_broker::lifecycle", "raftmq_broker::server::start"),
    ("raftmq_broker::lifecycle::open", "raftmq_broker::server::open"),
    ("raftmq_broker::lifecycle::stop", "raftmq_broker::server::stop"),
    ("raftmq_broker::loopback", "raftmq_broker::server::loopback"),
    ("raftmq_broker::registration", "raftmq_broker::duties::registration"),
    ("raftmq_broker::repair_wait", "raftmq_broker::member::repair_wait"),
    ("raftmq_broker::retention", "raftmq_broker::duties::retention"),
    ("raftmq_broker::retention::old_timers", "raftmq_broker::duties::delivery::timer_rewrite"),
    ("raftmq_broker::role", "raftmq_broker::duties::role"),
    ("raftmq_broker::role::duties", "raftmq_broker::server::role_change"),
    ("raftmq_broker::role::feature_level", "raftmq_broker::duties::role::level_raise"),
    ("raftmq_broker::seen_callers", "raftmq_broker::access::seen_callers"),
    ("raftmq_broker::static_topics::mapping", "raftmq_broker::operate::static_topic"),
    ("raftmq_broker::storage", "raftmq_broker::duties::storage"),
    ("raftmq_broker::storage::restored", "raftmq_broker::policy::restored"),
    ("raftmq_broker::vip_port", "raftmq_broker::server::vip_port"),
    ("raftmq_replication::raft_task::standing", "raftmq_replication::raft_task::recovery_state"),
    ("raftmq_state_machine::checkpointer", "raftmq_state_machine::apply::checkpointer"),
    ("raftmq_state_machine::dedup::recall", "raftmq_state_machine::open::dedup_window"),
    ("raftmq_state_machine::gateways", "raftmq_state_machine::sequencer::routing"),
    ("raftmq_state_machine::machine", "raftmq_state_machine::apply::machine"),
];

pub(crate) fn with_present_targets(filter: &str) -> String {
    let mut directives = Vec::from_iter(filter.split(',').map(str::to_owned));
    // Two directives may get the same target. The later one wins, so it must be the more specific one.
    directives.sort_by_key(|directive| split(directive).0.len());
    for moves in [AFTER_53E8EB0, AFTER_0B3E144, AFTER_21AB38E9, AFTER_ABB687F6] {
        directives = directives.iter().flat_map(|directive| translate(directive, moves)).collect();
    }
    directives.join(",")
}

/// Returns the directive with its target's new path, and a copy for each module that has left that target.
fn translate(directive: &str, moves: Moves) -> Vec<String> {
    let (target, rest) = split(directive);
    let around = moves.iter().filter(|(former, _)| target.starts_with(former));
    let moved = match around.max_by_key(|(former, _)| former.len()) {
        Some((former, new)) => target.replacen(former, new, 1),
        None => target.to_owned(),
    };
    let mut targets = vec![&*moved];
    for (_, new) in moves.iter().filter(|(former, _)| former.starts_with(target)) {
        if !targets.iter().any(|known| new.starts_with(known)) {
            targets.push(new);
        }
    }
    targets.iter().map(|target| format!("{target}{rest}")).collect()
}

/// Splits a directive into its target, and its span and level.
fn split(directive: &str) -> (&str, &str) {
    directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()))
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    #[test]
    fn log_filters_of_earlier_releases_select_the_same_modules() {
        for (filter, selected, other) in [
            ("info,raftmq::broker=debug", "raftmq_broker::server::role_change", "raftmq_net"),
            ("raftmq::replication::owner", "raftmq_replication::raft_task", "raftmq_replication"),
            (
                "raftmq::store::extent",
                "raftmq_state_machine::store::extent",
                "raftmq_state_machine",
            ),
            ("debug,raftmq::stop=off", "raftmq_daemon::watchdog", "raftmq_daemon::stop"),
            ("raftmq::metrics=debug", "raftmq_broker::monitoring", "raftmq_broker"),
            ("raftmq::front", "raftmq_grpc::consume", "raftmq_broker"),
            (
                "raftmq_server::namesrv::kv=off,raftmq_server",
                "raftmq_namesrv",
                "raftmq_namesrv::kv",
            ),
            (
                "raftmq_server::broker=off,raftmq_server",
                "raftmq_grpc",
                "raftmq_broker::server::role_change",
            ),
            (
                "raftmq_server::broker::lead",
                "raftmq_broker::duties::delivery::due",
                "raftmq_broker::access::audit",
            ),
            (
                "raftmq_broker::retention",
                "raftmq_broker::duties::delivery::timer_rewrite",
                "raftmq_broker::duties::delivery::due",
            ),
            (
                "raftmq_broker::lifecycle=debug",
                "raftmq_broker::server::stop",
                "raftmq_broker::server::keep",
            ),
            ("raftmq_tools=debug", "raftmq_harness::chaos", "raftmq_broker"),
        ] {
            let targets: Targets = with_present_targets(filter).parse().unwrap();
            assert!(targets.would_enable(selected, &Level::DEBUG), "{filter}: {targets}");
            assert!(!targets.would_enable(other, &Level::DEBUG), "{filter}: {targets}");
        }
    }

    #[test]
    fn a_log_filter_without_legacy_module_names_is_not_rewritten() {
        let filter = "[span]=off,info,raft=warn,raftmq=warn,raftmq_net=debug,raftmq_broker::server";
        assert_eq!(with_present_targets(filter), filter);
    }
}
