//! Who may do what: accounts, their rights, and the check of each request.
//!
//! Invariant: nothing here has I/O or a clock of its own. Accounts are part of a group's
//! replicated state, so every member gives the same answer.
//!
//! | module | what it does |
//! |---|---|
//! | [`account`], [`accounts`] | one user with its rights, and all users of a group |
//! | [`policy`] | a rule: which actions on which resources, from where |
//! | [`gateway_rules`] | rules for the names of MQTT and AMQP |
//! | [`changes`] | what operators change about users and rules |
//! | [`needs`] | the rights that each request needs |
//! | [`guard`] | lets a request in, or says why not |
//! | [`asker`] | whether the sender of a request may have the messages that it leads to |
//! | [`quota`] | how much one client may ask for |

pub mod account;
pub mod accounts;
pub mod asker;
pub mod changes;
pub mod gateway_rules;
pub mod guard;
pub mod needs;
pub mod policy;
pub mod quota;

pub use account::Account;
pub use accounts::Accounts;
pub use asker::{Asker, Reading};
pub use guard::{Caller, Denied, Guard};
pub use needs::{Need, Needs};
pub use policy::{Action, Decision, Resource, ResourceKind, Rule};
