//! The first promise for Rust programs: this test compiles only while everything that a release exported is there,
//! unchanged. README.md in this folder says how the included program is made.

#[allow(warnings, clippy::all, reason = "generated, and never run")]
mod release_53e8eb0 {
    include!("53e8eb0.rs");
}

#[allow(warnings, clippy::all, reason = "generated, and never run")]
mod release_0b3e144 {
    include!("0b3e144.rs");
}

#[allow(warnings, clippy::all, reason = "generated, and never run")]
mod release_21ab38e9 {
    include!("21ab38e9.rs");
}

#[allow(warnings, clippy::all, reason = "generated, and never run")]
mod release_abb687f6 {
    include!("abb687f6.rs");
}
