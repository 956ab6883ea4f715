//! Each check reports the violations that it is meant to find.

mod accurate_timestamps;
mod answered_when_full;
mod bounded_memory;
mod checked_when_due;
mod consumer_retries;
mod delayed_once;
mod durable_offsets;
mod durable_topics;
mod equal_state;
mod exclusive_locks;
mod has_route;
mod light_queues;
mod monotonic_timestamps;
mod newest_registration;
mod no_gap;
mod no_split_brain;
mod offsets_after_delivery;
mod one_leader;
mod pop_leases;
mod readable;
mod sent_bytes;
mod stored_once;
mod timer_delivery;
mod topic_incarnations;
mod transaction_outcomes;
