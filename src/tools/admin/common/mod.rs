//! What all commands share: how they answer, how they fail, which brokers they are about.

mod answer;
mod error;
mod place;
pub mod table;
pub mod time;

pub use answer::{complete, print, repeat};
pub use error::AdminError;
pub use place::brokers;
