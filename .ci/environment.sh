# shellcheck shell=bash
# Sourced by .ci/run and ./check, so that both use the same tools.

tools=${CARGO_HOME:-$HOME/.cargo}/bin
# Debian has haproxy, keepalived and nft in /usr/sbin, which only root has on the PATH.
PATH=$PATH:$tools:/usr/sbin:/sbin

# Warnings are errors, and each Rust has new ones. A rust-toolchain.toml would also bind those who only install.
rust_version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)

has_pinned_rust() {
    [[ $(rustc --version 2>/dev/null) == "rustc $rust_version."* ]]
}

if ! has_pinned_rust && [[ $(rustup toolchain list 2>/dev/null) =~ ${rust_version/./\.}(\.[0-9]+)?-[^[:space:]]+ ]]; then
    export RUSTUP_TOOLCHAIN=${BASH_REMATCH[0]}
fi
