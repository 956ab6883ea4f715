//! Reads the arguments of a request, and builds its response.

pub mod answer;
pub mod fields;
pub mod long_names;
