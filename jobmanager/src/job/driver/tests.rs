use super::*;

/// A job with room for one message.
fn handle() -> (JobHandle, mpsc::Receiver<Message>) {
    let (sender, mailbox) = mpsc::channel(1);
    let (_, status) = watch::channel(JobStatus::default());
    let job = JobHandle {
        sender,
        status,
        untold: Arc::default(),
    };
    (job, mailbox)
}

#[tokio::test]
async fn a_message_does_not_wait_for_room_without_end() {
    let (job, mailbox) = handle();
    let send = || {
        let sent = job.send(Message::Input(Input::Tick));
        tokio::time::timeout(Duration::from_secs(20), sent)
    };
    assert_eq!(send().await.unwrap(), Ok(()));
    assert_eq!(send().await.unwrap(), Err(Undelivered::Busy));
    drop(mailbox);
    assert_eq!(send().await.unwrap(), Err(Undelivered::Gone));
}

#[test]
fn a_job_without_room_hears_later_who_is_lost() {
    let (job, mut mailbox) = handle();
    let mut heard = || match mailbox.try_recv() {
        Ok(Message::Input(Input::Lost(gone))) => gone,
        _ => Vec::new(),
    };
    for id in ["a", "b", "c"] {
        job.lost(&[id.to_owned()]);
    }
    assert_eq!(heard(), ["a"]);
    job.lost(&[]);
    assert_eq!(heard(), ["b", "c"]);
    job.lost(&[]);
    assert!(heard().is_empty());
}

#[test]
fn only_empty_heartbeats_from_before_a_deployment_are_outdated() {
    let heartbeat = |subtasks: usize| {
        let heard = Input::Heard {
            task_manager_id: "a".to_owned(),
            address: "host:1".to_owned(),
            subtasks: vec![v1::SubtaskStatus::default(); subtasks],
            cut_off: Vec::new(),
        };
        Message::Said(1, heard)
    };
    let tick = Message::Input(Input::Tick);
    let mut backlog = Backlog(3);
    let messages = [heartbeat(0), tick, heartbeat(1), heartbeat(0)];
    let outdated = messages.map(|message| backlog.is_outdated(&message));
    assert_eq!(outdated, [true, false, false, false]);
}
