//! Simulation hooks: random perturbations (`buggify`), injected bugs (`injected_bug`) and lowered thresholds
//! (`threshold`). Higher-level crates add fault injection for peer messages (`peer_faults`) and observation of internal
//! state (`observe`).
//!
//! Invariant: no hook is in the shipped binary. Hooks are compiled only for simulations (`cfg(madsim)`), and have no
//! effect there until they are enabled.

#[cfg(madsim)]
pub mod buggify;
#[cfg(madsim)]
pub mod injected_bug;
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

/// Marks where a simulation can inject a bug: `inject_bug!(Name => buggy code)`. The form `let value = wrong` shadows
/// `value` with the wrong value.
#[macro_export]
macro_rules! inject_bug {
    ($name:ident => let $value:ident = $wrong:expr) => {
        #[cfg(madsim)]
        let $value =
            if $crate::hooks::injected_bug::is_injected($crate::hooks::injected_bug::Bug::$name) {
                $wrong
            } else {
                $value
            };
    };
    ($name:ident => $wrong:expr) => {
        #[cfg(madsim)]
        if $crate::hooks::injected_bug::is_injected($crate::hooks::injected_bug::Bug::$name) {
            $wrong;
        }
    };
}
