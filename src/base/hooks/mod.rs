//! Where a simulation reaches into the product: choices that it makes for the broker (`buggify`), mistakes that it has
//! the product make (`mistake`), and thresholds that it lowers (`threshold`). The crates above add what it does to
//! messages between members (`mischief`), and what it sees of the inside (`observe`).
//!
//! Invariant: nothing of it is in the shipped program. All of it is compiled for simulations only (`cfg(madsim)`), and
//! changes nothing there either while nothing is set.

#[cfg(madsim)]
pub mod buggify;
#[cfg(madsim)]
pub mod mistake;
#[cfg(madsim)]
pub mod threshold;

/// A threshold that a simulation may lower: `threshold!(Name, usual value)`.
#[cfg(madsim)]
#[macro_export]
macro_rules! threshold {
    ($name:ident, $usual:expr) => {
        $crate::hooks::threshold::of($crate::hooks::threshold::Threshold::$name, $usual)
    };
}

/// A threshold that only a simulation lowers.
#[cfg(not(madsim))]
#[macro_export]
macro_rules! threshold {
    ($name:ident, $usual:expr) => {
        $usual
    };
}

/// Where a mistake is made, if a simulation asks for it: `mistake!(Name => what is done then)`. With
/// `let value = wrong` the value is wrong from there on.
#[macro_export]
macro_rules! mistake {
    ($name:ident => let $value:ident = $wrong:expr) => {
        #[cfg(madsim)]
        let $value = if $crate::hooks::mistake::made($crate::hooks::mistake::Mistake::$name) {
            $wrong
        } else {
            $value
        };
    };
    ($name:ident => $wrong:expr) => {
        #[cfg(madsim)]
        if $crate::hooks::mistake::made($crate::hooks::mistake::Mistake::$name) {
            $wrong;
        }
    };
}
