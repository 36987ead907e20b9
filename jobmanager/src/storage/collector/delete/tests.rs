use bytes::Bytes;
use weir_common::clock::Clock;
use weir_snapshot::publish;

use super::*;

const SHARED: &str = "shared/1-1-u-1.sst";
const FIRST: &str = "chk-1/1-u-MANIFEST-1";
const SECOND: &str = "chk-2/1-u-MANIFEST-1";

struct Directory {
    store: Store,
    _guard: tempfile::TempDir,
}

impl Directory {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path().to_str().unwrap(), &S3Config::default());
        Self {
            store: store.unwrap(),
            _guard: directory,
        }
    }

    async fn with_two_checkpoints() -> Self {
        let directory = Self::new();
        for (id, own) in [(1, FIRST), (2, SECOND)] {
            let manifest = directory.manifest(id, &[SHARED, own]).await;
            let path = paths::checkpoint_manifest(CheckpointId(id));
            publish(&directory.store, &path, &manifest).await.unwrap();
        }
        directory
    }

    async fn manifest(&self, checkpoint_id: u64, paths: &[&str]) -> v1::Manifest {
        let keyed = Some(v1::KeyedState {
            files: self.write(paths).await,
            ..Default::default()
        });
        v1::Manifest {
            checkpoint_id,
            kind: v1::SnapshotKind::Checkpoint.into(),
            operators: vec![v1::OperatorSnapshot {
                keyed,
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    async fn write(&self, paths: &[&str]) -> Vec<v1::FileRef> {
        let mut files = Vec::new();
        for path in paths {
            let written = self.store.put(path, Bytes::from("x")).await.unwrap();
            files.push(v1::FileRef {
                path: (*path).to_owned(),
                size_bytes: written.size_bytes,
                checksum: written.checksum,
                ..Default::default()
            });
        }
        files
    }

    async fn files(&self) -> Vec<String> {
        let listed = self.store.list("").await.unwrap();
        listed.into_iter().map(|file| file.path).collect()
    }
}

#[tokio::test]
async fn failed_checkpoints_are_deleted_while_a_later_one_is_written() {
    let directory = Directory::with_two_checkpoints().await;
    directory.write(&["shared/1-6-u-1.sst"]).await;
    let expected = directory.files().await;
    let failed = ["chk-3/1-u-MANIFEST-1", "shared/1-4-u-1.sst"];
    directory.write(&failed).await;
    let kept = [1, 2].map(CheckpointId);
    let deleted = checkpoints(&directory.store, &[], &(3..5), &kept).await;
    deleted.unwrap();
    assert_eq!(directory.files().await, expected);
}

#[tokio::test]
async fn what_an_earlier_leader_has_left_goes_with_the_next_checkpoint_unless_it_is_borrowed() {
    let directory = Directory::with_two_checkpoints().await;
    let all = directory.files().await;
    let candidate = Candidate::DroppedCheckpoints {
        job_id: "job".to_owned(),
        path: directory.store.url().to_owned(),
        dropped: Vec::new(),
        given_up: retention::given_up(0, 2),
    };
    let mut exceptions = Exceptions {
        retained: vec![CheckpointId(2)],
        borrowed: vec![directory.store.url_of("chk-1")],
    };
    let s3 = S3Config::default();
    run(&s3, &candidate, &exceptions).await.unwrap();
    assert_eq!(directory.files().await, all);
    exceptions.borrowed.clear();
    run(&s3, &candidate, &exceptions).await.unwrap();
    assert_eq!(directory.files().await, [SECOND, "chk-2/_metadata", SHARED]);
}

#[tokio::test]
async fn an_ended_job_leaves_only_its_retained_checkpoints() {
    let directory = Directory::with_two_checkpoints().await;
    let expected = directory.files().await;
    let orphans = [
        "chk-3/1-u-MANIFEST-1",
        "chk-3/_metadata",
        "shared/1-3-u-1.sst",
    ];
    directory.write(&orphans).await;
    let job = v1::JobRecord {
        state: v1::JobState::Failed.into(),
        ..Default::default()
    };
    let retained = [1, 2].map(CheckpointId);
    leftovers(&directory.store, &job, &retained).await.unwrap();
    assert_eq!(directory.files().await, expected);
    leftovers(&directory.store, &job, &[]).await.unwrap();
    assert_eq!(directory.files().await, [""; 0]);
}

#[tokio::test]
async fn a_claimed_savepoint_is_deleted_without_the_other_files_in_its_directory() {
    let (directory, s3) = (Directory::new(), S3Config::default());
    let mut manifest = directory.manifest(1, &["files/a", "files/b"]).await;
    manifest.set_kind(v1::SnapshotKind::Savepoint);
    let published = publish(&directory.store, paths::METADATA, &manifest).await;
    published.unwrap();
    directory.write(&["notes.txt"]).await;
    // A new leader repeats what the previous one may have done.
    for _ in 0..2 {
        snapshot(&s3, directory.store.url()).await.unwrap();
        assert_eq!(directory.files().await, ["notes.txt"]);
    }
}

#[tokio::test]
async fn files_of_a_claimed_checkpoint_that_another_one_names_stay() {
    let directory = Directory::with_two_checkpoints().await;
    let claimed = directory.store.url_of("chk-1");
    snapshot(&S3Config::default(), &claimed).await.unwrap();
    assert_eq!(directory.files().await, [SECOND, "chk-2/_metadata", SHARED]);
}

#[tokio::test]
async fn files_expire_unless_they_are_needed() {
    let directory = Directory::new();
    directory.write(&["needed", "unused"]).await;
    let (lifetime, needed) = (Duration::from_secs(3600), ["needed".to_owned()]);
    let now_ms = Clock::System.now_ms();
    for (age_ms, expected) in [(0, &["needed", "unused"][..]), (7_200_000, &["needed"])] {
        let deleted = expired(&directory.store, lifetime, now_ms + age_ms, &needed).await;
        deleted.unwrap();
        assert_eq!(directory.files().await, expected);
    }
}
