//! A user is deleted while one member cannot learn of the deletion. That member must stop serving the user within the
//! time documented in docs/deploy/security.md, and must not resume after a restart.

use std::time::Duration;

use raftmq_net::remoting::{ClientOptions, RemotingClient, RemotingCommand, signature};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::credentials::Credentials;
use simulation::cluster::{Cluster, client_address};
use simulation::dice::Dice;
use simulation::parameters::Parameters;
use simulation::run::with_cluster;
use tokio::time::{Instant, sleep};

const VIRTUAL_LIMIT: Duration = Duration::from_secs(600);
const ACCOUNTS: &str = "authenticationEnabled=true\nauthorizationEnabled=true\n\
    innerClientAuthenticationCredentials={\"accessKey\":\"members\",\"secretKey\":\"secret\"}\n";
const MEMBERS: usize = 3;
const TRUSTED_FOR: Duration = Duration::from_secs(15);
const WATCHED_FOR: Duration = Duration::from_secs(25);
const PAUSE: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    CutOff,
    CutOffAndRestarted,
    /// The member is paused, and resumes still partitioned after the revocation deadline.
    Frozen,
}

/// Whether a member answers a user's request with success.
async fn succeeds(
    client: &RemotingClient,
    member: usize,
    user: &str,
    mut command: RemotingCommand,
) -> bool {
    signature::sign(&mut command, &Credentials::new(user, "secret"));
    let answer = client.invoke(&client_address(0, member), command, Duration::from_secs(3)).await;
    answer.is_ok_and(|answer| answer.code == response::SUCCESS)
}

async fn until_it_succeeds(
    client: &RemotingClient,
    member: usize,
    user: &str,
    command: &RemotingCommand,
) {
    while !succeeds(client, member, user, command.clone()).await {
        sleep(PAUSE).await;
    }
}

async fn revoke(cluster: &Cluster, client: &RemotingClient, victim: usize, fault: Fault) {
    let (user, other) = (&format!("{fault:?}"), (victim + 1) % MEMBERS);
    let about_user = |code| RemotingCommand::request(code).with_ext("username", user.as_str());
    let create = about_user(request::AUTH_CREATE_USER)
        .with_body(r#"{"password":"secret","userType":"Super"}"#);
    until_it_succeeds(client, other, "members", &create).await;
    // Each member serves this request from its local state.
    let look = RemotingCommand::request(request::GET_ALL_TOPIC_CONFIG);
    until_it_succeeds(client, victim, user, &look).await;
    // Wait until the member has confirmed that its accounts are current.
    sleep(TRUSTED_FOR).await;

    let mut others = Vec::from_iter(cluster.members.iter().map(|member| member.node));
    let cut_off = others.remove(victim);
    cluster.network.split(&[cut_off], &others);
    if fault == Fault::Frozen {
        cluster.pause(victim);
    }
    until_it_succeeds(client, other, "members", &about_user(request::AUTH_DELETE_USER)).await;
    let deleted_at = Instant::now();
    let trusted_for = match fault {
        Fault::CutOff => {
            assert!(
                succeeds(client, victim, user, look.clone()).await,
                "an election must not stop a member"
            );
            TRUSTED_FOR
        }
        Fault::CutOffAndRestarted => {
            cluster.kill(victim);
            cluster.start_again(victim);
            Duration::ZERO
        }
        Fault::Frozen => {
            sleep(TRUSTED_FOR).await;
            cluster.resume(victim);
            Duration::ZERO
        }
    };
    while deleted_at.elapsed() < WATCHED_FOR {
        let after = deleted_at.elapsed();
        let is_served = succeeds(client, victim, user, look.clone()).await;
        assert!(!is_served || after < trusted_for, "{fault:?}: n{victim} serves after {after:?}");
        sleep(PAUSE).await;
    }
    assert!(
        succeeds(client, victim, "members", look.clone()).await,
        "it runs, and serves the cluster"
    );
    cluster.network.heal();
}

#[test]
fn an_isolated_member_stops_serving_a_deleted_user() {
    for seed in 0..6 {
        let parameters = Parameters { more_settings: ACCOUNTS, ..Parameters::calm(seed) };
        with_cluster(parameters, VIRTUAL_LIMIT, move |cluster| async move {
            let (client, mut dice) =
                (RemotingClient::new(ClientOptions::default(), None), Dice::of(seed, "victims"));
            for fault in [Fault::CutOff, Fault::CutOffAndRestarted, Fault::Frozen] {
                revoke(&cluster, &client, dice.roll() as usize % MEMBERS, fault).await;
            }
        });
    }
}
