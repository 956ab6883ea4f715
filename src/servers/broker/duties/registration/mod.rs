//! Registers this member and its topics with the name servers.

pub mod aliases;
pub mod history;
pub mod name_server_list;
pub mod name_servers;
mod register;
