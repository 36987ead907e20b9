//! Log entries and snapshots of other releases.

use prost::Message as _;
use raft::prelude::{Entry, HardState};

use super::*;
use crate::raft::log_store::Identity;
use crate::raft::meta::MetaState;
use crate::raft::meta::version::{MAX_CLUSTER_VERSION, PREVIOUS_CLUSTER_VERSION};

/// The data directory of a single job manager, with these committed entries from index 2 on.
fn stored(folder: &Path, snapshot: Vec<u8>, entries: &[Vec<u8>]) -> LogStore {
    let mut log = LogStore::open(folder, "test", 1).unwrap();
    let identity = Identity {
        cluster_id: "test".to_owned(),
        id: 1,
        incarnation: 0,
    };
    log.found(identity, vec![1], snapshot).unwrap();
    let entry = |(index, data): (u64, &Vec<u8>)| Entry {
        index,
        term: 1,
        data: data.clone().into(),
        ..Default::default()
    };
    let entries: Vec<Entry> = (2..).zip(entries).map(entry).collect();
    let hard_state = HardState {
        term: 1,
        commit: 1 + entries.len() as u64,
        ..Default::default()
    };
    log.persist(&entries, Some(&hard_state)).unwrap();
    log
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_manager_stops_at_an_entry_that_it_cannot_apply() {
    let newer = v1::MetaCommand {
        cluster_version: MAX_CLUSTER_VERSION + 1,
        ..submission("newer")
    };
    for (entry, cause) in [
        (newer.encode_to_vec(), "upgrade this job manager"),
        // Field 1000, an empty message.
        (vec![0xc2, 0x3e, 0x00], "does not know"),
        (vec![0xff, 0xff], "corrupt"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let [before, after] = ["before", "after"].map(|name| submission(name).encode_to_vec());
        let snapshot = MetaState::default().encode();
        drop(stored(folder.path(), snapshot, &[before, entry, after]));
        // A restart does not get past the entry either.
        for _ in 0..2 {
            let peers = BTreeMap::from([(1, "127.0.0.1:0".to_owned())]);
            let member = start_in(folder.path(), 1, &peers[&1], &peers).await;
            let stopped = tokio::time::timeout(Duration::from_secs(30), member.raft.stopped());
            let reason = stopped.await.unwrap();
            assert!(
                reason.contains("index 3") && reason.contains(cause),
                "{reason}"
            );
            assert_eq!(member.jobs(), 1);
            assert!(!member.leads());
            member.stop.cancel();
            assert_eq!(member.node.stop().unwrap_err().to_string(), reason);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_of_an_older_release_is_replayed_and_raised_before_its_leader_serves() {
    for version in 1..PREVIOUS_CLUSTER_VERSION {
        let folder = tempfile::tempdir().unwrap();
        let entries = [command::raise_version(version), submission("old")];
        let entries = entries.map(|entry| entry.encode_to_vec());
        drop(stored(
            folder.path(),
            MetaState::default().encode(),
            &entries,
        ));
        let peers = BTreeMap::from([(1, "127.0.0.1:0".to_owned())]);
        let member = start_in(folder.path(), 1, &peers[&1], &peers).await;
        let mut status = member.raft.status();
        let leads = async { status.wait_for(|status| status.leading).await.is_ok() };
        assert!(
            tokio::time::timeout(Duration::from_secs(30), leads)
                .await
                .unwrap()
        );
        assert_eq!(
            member.raft.view().read().cluster_version(),
            MAX_CLUSTER_VERSION
        );
        assert_eq!(member.jobs(), 1);
        member.end().await;
    }
}

#[test]
fn a_snapshot_of_a_newer_release_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let snapshot = v1::MetaSnapshot {
        format_version: MAX_CLUSTER_VERSION + 1,
        ..Default::default()
    };
    let log = stored(folder.path(), snapshot.encode_to_vec(), &[]);
    let error = crate::raft::snapshot::decode(log.last_snapshot()).unwrap_err();
    let error = error.to_string();
    assert!(
        error.contains("log index 1") && error.contains("upgrade"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn raising_the_version_leaves_a_snapshot_that_older_releases_refuse() {
    let folder = tempfile::tempdir().unwrap();
    let (_, members, leader, follower) = three(folder.path()).await;
    let version = |id: u64| members[&id].raft.view().read().cluster_version();
    assert_eq!(version(leader), MAX_CLUSTER_VERSION);
    until("the follower", || version(follower) == MAX_CLUSTER_VERSION).await;

    let old = v1::JobManagerMember {
        id: 4,
        address: "127.0.0.1:1".to_owned(),
        incarnation: 5,
        ..Default::default()
    };
    let refused = members[&leader].raft.admit(Change::Add(old), 0).await;
    let refused = refused.unwrap_err().to_string();
    assert!(
        refused.contains("4 does not support cluster version"),
        "{refused}"
    );

    for (_, member) in members {
        member.end().await;
    }
    let log = LogStore::open(&folder.path().join(follower.to_string()), "test", follower).unwrap();
    let snapshot = v1::MetaSnapshot::decode(&log.last_snapshot().data[..]).unwrap();
    assert_eq!(snapshot.format_version, MAX_CLUSTER_VERSION);
}
