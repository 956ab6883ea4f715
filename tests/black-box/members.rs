//! Members are added, removed and replaced while the group serves. No acknowledged message is lost.

use std::time::Duration;

use crate::support::cluster::built;
use crate::support::fleet::Fleet;
use crate::support::load::{Acknowledged, Load};
use crate::support::poll;
use crate::support::wire::Wire;

const GROUP: &str = "broker-a";
const TOPIC: &str = "Members";
const QUEUES: i32 = 4;
const LIMIT: Duration = Duration::from_secs(120);

/// A group with all messages that it has acknowledged.
struct Served {
    fleet: Fleet,
    acknowledged: Acknowledged,
    loads: usize,
}

impl Served {
    fn by(initial_members: usize) -> Served {
        let fleet = Fleet::bootstrap(&[GROUP], initial_members);
        fleet.order(&format!("updateTopic -c RaftCluster -t {TOPIC} -r {QUEUES} -w {QUEUES}"));
        Served { fleet, acknowledged: Acknowledged::default(), loads: 0 }
    }

    /// Sends through one machine during `act`, and until more is acknowledged after it.
    fn send_through<T>(&mut self, machine: usize, act: impl FnOnce(&Fleet) -> T) -> T {
        self.loads += 1;
        let load = Load::start(self.fleet.address(GROUP, machine), TOPIC, QUEUES, self.loads);
        let result = act(&self.fleet);
        let enough = load.acknowledged() + 200;
        poll::until("sends go on", LIMIT, || (load.acknowledged() >= enough).then_some(()));
        load.finish(&mut self.acknowledged);
        result
    }

    fn assert_stored_by(&self, machines: &[usize]) {
        let leader = self.fleet.address(GROUP, self.fleet.await_members(GROUP, machines));
        self.acknowledged.assert_stored(&mut Wire::connect(leader).unwrap(), TOPIC, QUEUES);
    }
}

#[test]
fn a_group_grows_from_one_member_to_five_and_shrinks_to_one_without_loss() {
    let mut group = Served::by(1);
    (1..5).for_each(|machine| group.fleet.start(machine));
    group.fleet.await_role(GROUP, 4, "Joining");
    group.fleet.await_members(GROUP, &[0]);
    for new in [[1, 2], [3, 4]] {
        let add = format!("addMember -g {GROUP} -m {}", group.fleet.peers(GROUP, new));
        let printed = group.send_through(0, |fleet| fleet.order(&add));
        assert!(printed.contains(&group.fleet.peers(GROUP, 0..=new[1])), "{printed}");
    }
    group.fleet.await_members(GROUP, &[0, 1, 2, 3, 4]);

    // The leader leaves. It goes on forwarding, for clients whose route is old.
    group.send_through(0, |fleet| {
        fleet.order(&format!("removeMember -g {GROUP} -m n0;n1"));
        fleet.await_role(GROUP, 0, "Removed");
    });
    group.fleet.await_members(GROUP, &[2, 3, 4]);
    let mut removed = Wire::connect(group.fleet.address(GROUP, 0)).unwrap();
    group.acknowledged.assert_stored(&mut removed, TOPIC, QUEUES);

    // The files of these members name only n0.
    (0..5).for_each(|machine| group.fleet.kill(machine));
    (2..5).for_each(|machine| group.fleet.start(machine));
    group.fleet.await_members(GROUP, &[2, 3, 4]);
    group.fleet.order(&format!("removeMember -g {GROUP} -m n2;n3"));
    (2..5).for_each(|machine| group.fleet.kill(machine));
    group.fleet.start(4);
    group.assert_stored_by(&[4]);
    let recorded = group.fleet.order("auditLog -c RaftCluster");
    assert!(recorded.contains("n0, n1, n2, n3, n4"), "{recorded}");
}

#[test]
fn a_replaced_dead_member_does_not_rejoin_when_restarted() {
    let mut group = Served::by(3);
    group.send_through(0, |_| ());
    group.fleet.kill(2);
    group.fleet.start(3);
    let replace =
        format!("replaceMember -g {GROUP} -m n2 --with {}", group.fleet.peers(GROUP, [3]));
    group.send_through(0, |fleet| fleet.order(&replace));

    group.fleet.start(2);
    let says_so = || group.fleet.process(2).said("was removed from its group").then_some(());
    poll::until("the old member knows", LIMIT, says_so);
    group.fleet.await_members(GROUP, &[0, 1, 3]);

    // The new member loses its disk too, and then every acknowledgement needs it.
    group.fleet.kill(3);
    std::fs::remove_dir_all(group.fleet.directory().join("n3")).unwrap();
    group.fleet.start(3);
    group.fleet.await_members(GROUP, &[0, 1, 3]);
    group.fleet.kill(0);
    group.send_through(3, |_| ());
    group.assert_stored_by(&[1, 3]);
}

#[test]
fn a_membership_change_can_be_cancelled_if_the_new_member_never_starts() {
    let mut group = Served::by(3);
    let absent = group.fleet.peers(GROUP, [3]);
    group.fleet.order(&format!("replaceMember -g {GROUP} -m n2 --with {absent} --noWait"));
    // A learner does not count, so two members are still a majority.
    group.fleet.kill(1);
    group.send_through(0, |_| ());
    let found = group.fleet.admin("doctor").printed;
    assert!(found.contains("changing to n0, n1, n3") && found.contains("2 of 3"), "{found}");

    let refused = |command: &str, member: &str, reason: &str| {
        let answer = group.fleet.admin(&format!("{command} -g {GROUP} -m {member}"));
        assert!(answer.code == 1 && answer.problem.contains(reason), "{answer:?}");
    };
    refused("removeMember", "n1", "are being changed");
    let printed = group.fleet.order(&format!("removeMember -g {GROUP} -m n3"));
    assert!(printed.contains("has the members n0, n1, n2."), "{printed}");
    refused("removeMember", "n2", "no majority of n0, n1 runs");
    refused("removeMember", "two", "names such as n0");
    refused("addMember", "n3", "n0-host:port");
    group.assert_stored_by(&[0, 2]);
}

#[test]
fn the_only_initial_member_does_not_lead_alone_when_its_members_file_is_missing() {
    let mut group = Served::by(1);
    (1..3).for_each(|machine| group.fleet.start(machine));
    group.fleet.order(&format!("addMember -g {GROUP} -m {}", group.fleet.peers(GROUP, [1, 2])));
    group.fleet.await_members(GROUP, &[0, 1, 2]);
    group.send_through(0, |_| {});
    group.fleet.kill(0);
    let directory = group.fleet.directory().to_owned();
    let file = |machine| directory.join(format!("n{machine}/{GROUP}/dledger-n{machine}/members"));
    std::fs::remove_file(file(0)).unwrap();
    group.fleet.spawn_as(0, built());
    let has_refused = || group.fleet.process(0).said("lacks the file `members`").then_some(());
    poll::until("the member refuses to start", LIMIT, has_refused);
    std::fs::copy(file(group.fleet.await_leader(GROUP)), file(0)).unwrap();
    group.fleet.start(0);
    group.assert_stored_by(&[0, 1, 2]);
}
