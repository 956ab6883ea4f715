//! The exchange in which two members prove the servers' secret to each other.
//!
//! 1. The dialling member puts a nonce into its first [`Hello`].
//! 2. A listening member that has a secret answers with a [`Welcome`] that holds only its own nonce.
//! 3. The dialling member sends one proof for each of its secrets.
//! 4. The listening member answers with a proof of the first secret that it has too, or with none.
//! 5. The handshake begins again with a [`Hello`].
//!
//! A member without a secret, and one of release 0.1.2, answer the first [`Hello`] at once.
//!
//! Invariants: a proof is valid for one connection, one direction and one pair of members. Whoever only reaches the
//! port gets no proof, against which it could try passwords.

use std::io;

use hmac::{Hmac, KeyInit as _, Mac as _};
use prost::Message as _;
use raftmq_net::tls::Stream;
use raftmq_protocol::credentials::Secret;
use sha2::Sha256;

use super::limits::{HANDSHAKE_TIMEOUT, WRITE_TIMEOUT};
use crate::wire::frame::{FrameReader, write_all};
use crate::wire::{FrameBuffer, Hello, MAGIC, PROTOCOL_VERSION, Proofs, Welcome};

const NONCE_BYTES: usize = 32;
/// A member has two secrets during a rotation.
const PROOFS_MAX: usize = 2;

/// What the other end of a connection has proved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Proved {
    /// One of the two members has no secret, or runs release 0.1.2.
    #[default]
    NotAsked,
    /// The two members have no secret in common.
    Nothing,
    /// The secret that this member only accepts.
    AcceptedSecret,
    /// The secret with which this member signs.
    OwnSecret,
}

impl Proved {
    /// `index` is that of the secret in this member's list.
    fn of(index: Option<usize>) -> Proved {
        match index {
            None => Proved::Nothing,
            Some(0) => Proved::OwnSecret,
            Some(_) => Proved::AcceptedSecret,
        }
    }
}

#[derive(Clone, Copy)]
enum Prover {
    Dialler,
    Listener,
}

/// Returns bytes that nobody can predict.
#[cfg(not(madsim))]
pub(super) fn nonce() -> io::Result<Vec<u8>> {
    let drawn = ring::rand::generate::<[u8; NONCE_BYTES]>(&ring::rand::SystemRandom::new());
    Ok(drawn.map_err(|_| io::Error::other("the system gives no random bytes"))?.expose().to_vec())
}

/// Returns bytes that follow from the simulation's seed.
#[cfg(madsim)]
#[allow(clippy::unnecessary_wraps, reason = "the signature is that of the product")]
pub(super) fn nonce() -> io::Result<Vec<u8>> {
    Ok((0..NONCE_BYTES / 8).flat_map(|_| crate::history::random_id().to_be_bytes()).collect())
}

fn digest(secret: &Secret, prover: Prover, hello: &Hello, listener_nonce: &[u8]) -> Hmac<Sha256> {
    let mut digest =
        Hmac::<Sha256>::new_from_slice(secret.expose().as_bytes()).expect("HMAC takes any key");
    for part in [
        b"raftmq member proof",
        &[prover as u8][..],
        hello.cluster.as_bytes(),
        hello.group.as_bytes(),
        &hello.member.to_be_bytes(),
        &hello.to.to_be_bytes(),
        &hello.nonce,
        listener_nonce,
    ] {
        digest.update(&(part.len() as u64).to_be_bytes());
        digest.update(part);
    }
    digest
}

fn proof(secret: &Secret, prover: Prover, hello: &Hello, listener_nonce: &[u8]) -> Vec<u8> {
    digest(secret, prover, hello, listener_nonce).finalize().into_bytes().to_vec()
}

/// Returns the index of the secret that made the first valid proof. Proofs are compared in constant time.
fn find_secret(
    secrets: &[Secret],
    given: &Proofs,
    prover: Prover,
    hello: &Hello,
    listener_nonce: &[u8],
) -> Option<usize> {
    given.proofs.iter().take(PROOFS_MAX).find_map(|proof| {
        let has_made = |it| digest(it, prover, hello, listener_nonce).verify_slice(proof).is_ok();
        secrets.iter().position(has_made)
    })
}

/// Steps 3 and 4 at the dialling member.
pub(super) async fn as_dialler(
    reader: &mut FrameReader<Stream>,
    secrets: &[Secret],
    hello: &Hello,
    listener_nonce: &[u8],
) -> io::Result<Proved> {
    let proofs = secrets.iter().map(|it| proof(it, Prover::Dialler, hello, listener_nonce));
    send(reader, &Proofs { proofs: proofs.collect() }).await?;
    let given = receive(reader).await?;
    Ok(Proved::of(find_secret(secrets, &given, Prover::Listener, hello, listener_nonce)))
}

/// Steps 2 to 4 at the listening member. It proves nothing in another member's name, which a stranger could pass on.
pub(super) async fn as_listener(
    reader: &mut FrameReader<Stream>,
    secrets: &[Secret],
    hello: &Hello,
    is_addressee: bool,
) -> io::Result<Proved> {
    let challenge =
        Welcome { magic: MAGIC, version: PROTOCOL_VERSION, nonce: nonce()?, ..Welcome::default() };
    send(reader, &challenge).await?;
    let given = receive(reader).await?;
    let found = find_secret(secrets, &given, Prover::Dialler, hello, &challenge.nonce);
    let shared = found.filter(|_| is_addressee).map(|index| &secrets[index]);
    let answer = shared.map(|secret| proof(secret, Prover::Listener, hello, &challenge.nonce));
    send(reader, &Proofs { proofs: Vec::from_iter(answer) }).await?;
    Ok(Proved::of(found))
}

/// Writes one frame of a handshake.
pub(super) async fn send(
    reader: &mut FrameReader<Stream>,
    message: &impl prost::Message,
) -> io::Result<()> {
    let mut frames = FrameBuffer::default();
    frames.put_plain(message);
    write_all(reader.get_mut(), &mut frames, WRITE_TIMEOUT).await
}

async fn receive(reader: &mut FrameReader<Stream>) -> io::Result<Proofs> {
    let frame = reader.next_within(HANDSHAKE_TIMEOUT).await?.ok_or(io::ErrorKind::UnexpectedEof)?;
    Proofs::decode(frame).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello() -> Hello {
        let (cluster, group) = ("ab".to_owned(), "c".to_owned());
        Hello { cluster, group, member: 1, to: 2, nonce: vec![1; NONCE_BYTES], ..Hello::default() }
    }

    #[test]
    fn a_proof_is_valid_only_for_its_secret_direction_group_members_and_nonces() {
        let secrets = [Secret::new("other"), Secret::new("secret")];
        let given = Proofs { proofs: vec![proof(&secrets[1], Prover::Dialler, &hello(), b"n")] };
        let find = |prover, hello: Hello, nonce: &[u8]| {
            find_secret(&secrets, &given, prover, &hello, nonce)
        };
        assert_eq!(find(Prover::Dialler, hello(), b"n"), Some(1));
        assert_eq!(find(Prover::Listener, hello(), b"n"), None);
        assert_eq!(find(Prover::Dialler, hello(), b"m"), None);
        for other in [
            Hello { member: 2, to: 1, ..hello() },
            Hello { member: 3, ..hello() },
            Hello { to: 3, ..hello() },
            Hello { group: "d".to_owned(), ..hello() },
            Hello { cluster: "a".to_owned(), group: "bc".to_owned(), ..hello() },
            Hello { nonce: vec![2; NONCE_BYTES], ..hello() },
        ] {
            assert_eq!(find(Prover::Dialler, other, b"n"), None);
        }
        assert_eq!(find_secret(&secrets[..1], &given, Prover::Dialler, &hello(), b"n"), None);
        let cut = Proofs { proofs: vec![Vec::new(), given.proofs[0][..8].to_vec()] };
        assert_eq!(find_secret(&secrets, &cut, Prover::Dialler, &hello(), b"n"), None);
    }
}
