use weir_common::ids::{SubtaskId, VertexId};
use weir_common::limits::CHANNEL_ELEMENTS;

use super::*;
use crate::memory::exchange::ExchangeMemory;
use crate::network::channel;
use crate::network::input::ChannelId;
use crate::runtime::hosted::mailbox::Mail;

/// Two producers that feed one consumer.
struct Fixture {
    producers: Vec<SubtaskChannels>,
    consumer: SubtaskChannels,
    abandoned: Arc<Mutex<Vec<u64>>>,
}

fn fixture() -> Fixture {
    let abandoned = Arc::new(Mutex::new(Vec::new()));
    let context = |signals: Arc<Signals>| {
        let job = "0123456789abcdef0123456789abcdef".parse().unwrap();
        let subtask = SubtaskId {
            vertex: VertexId(1),
            index: 0,
        };
        let abandoned = Arc::clone(&abandoned);
        ChannelContext {
            signals,
            barriers: Arc::default(),
            meter: Arc::new(Meter::new(&job, "job", "vertex", subtask)),
            clock: Clock::System,
            on_abandoned: Box::new(move |checkpoint, _| abandoned.lock().push(checkpoint.0)),
        }
    };
    let downstream = Arc::new(Signals::default());
    let (mut producers, mut inputs) = (Vec::new(), Vec::new());
    for source in 0..2 {
        let upstream = Arc::new(Signals::default());
        let memory = ExchangeMemory::new(u64::MAX);
        let (sender, receiver) = channel::local(upstream.waker(), downstream.waker(), memory);
        let outputs = vec![vec![ChannelSender::Local(sender)]];
        producers.push(SubtaskChannels::new(vec![], outputs, context(upstream)));
        let id = ChannelId {
            input: 0,
            edge: 1,
            source,
        };
        inputs.push(InputChannel { id, receiver });
    }
    let consumer = SubtaskChannels::new(inputs, vec![], context(downstream));
    Fixture {
        producers,
        consumer,
        abandoned,
    }
}

fn send_barrier(producer: &SubtaskChannels, id: u64) {
    let barrier = Barrier {
        checkpoint: CheckpointId(id),
        role: weir_dataflow::BarrierRole::Snapshot,
        ..Barrier::HANDOVER
    };
    producer.context.barriers.record(barrier, 0);
    producer.barrier(CheckpointId(id)).unwrap();
}

fn received(consumer: &SubtaskChannels) -> Vec<String> {
    let describe = |input| match input {
        Input::Data { channel, bytes } => format!("{channel}:{}", bytes[0]),
        Input::Barrier(checkpoint) => format!("barrier {checkpoint}"),
    };
    let inputs = std::iter::from_fn(|| consumer.poll().unwrap());
    inputs.map(describe).collect()
}

fn assert_posted(channels: &SubtaskChannels, message: ToSubtask) {
    let mailbox = &channels.context.signals.mailbox;
    assert!(mailbox.queued_bytes() > 0, "no {message:?}");
    let posted: weir_proto::jvm::ToSubtask = mailbox.take_frame().unwrap().parse().unwrap();
    assert_eq!(posted.kind, Some(message));
}

#[test]
fn an_empty_poll_is_followed_by_one_message() {
    let Fixture {
        producers,
        consumer,
        ..
    } = fixture();
    producers[0].send(0, 0, vec![1]).unwrap();
    assert_eq!(consumer.context.signals.mailbox.queued_bytes(), 0);
    assert_eq!(received(&consumer), ["0:1"]);
    producers[1].send(0, 0, vec![2]).unwrap();
    producers[1].send(0, 0, vec![3]).unwrap();
    assert_posted(&consumer, ToSubtask::InputAvailable(true));
    assert_eq!(consumer.context.signals.mailbox.queued_bytes(), 0);
    assert_eq!(received(&consumer), ["1:2", "1:3"]);
}

#[test]
fn a_full_output_queues_and_resumes_in_order() {
    let fixture = fixture();
    let producer = &fixture.producers[0];
    for value in 0..CHANNEL_ELEMENTS {
        assert!(producer.send(0, 0, vec![value as u8]).unwrap());
    }
    assert!(!producer.send(0, 0, vec![100]).unwrap());
    assert!(!producer.flush().unwrap());
    assert_eq!(received(&fixture.consumer).len(), CHANNEL_ELEMENTS);
    assert_eq!(producer.context.signals.mailbox.take(), Some(Mail::Nudge));
    producer.resume_output().unwrap();
    assert_posted(producer, ToSubtask::OutputAvailable(true));
    assert_eq!(received(&fixture.consumer), ["0:100"]);
}

#[test]
fn data_behind_a_barrier_waits_for_alignment() {
    let fixture = fixture();
    send_barrier(&fixture.producers[0], 1);
    send_barrier(&fixture.producers[0], 1);
    fixture.producers[0].send(0, 0, vec![1]).unwrap();
    fixture.producers[1].send(0, 0, vec![2]).unwrap();
    assert_eq!(received(&fixture.consumer), ["1:2"]);
    send_barrier(&fixture.producers[1], 1);
    assert_eq!(received(&fixture.consumer), ["barrier 1", "0:1"]);
}

#[test]
fn an_abort_releases_the_gate_and_wakes_the_subtask() {
    let fixture = fixture();
    send_barrier(&fixture.producers[0], 1);
    fixture.producers[0].send(0, 0, vec![1]).unwrap();
    assert!(received(&fixture.consumer).is_empty());
    fixture.consumer.abort(CheckpointId(1));
    assert_posted(&fixture.consumer, ToSubtask::InputAvailable(true));
    assert_eq!(received(&fixture.consumer), ["0:1"]);
}

#[test]
fn a_newer_barrier_abandons_the_older_checkpoint() {
    let fixture = fixture();
    send_barrier(&fixture.producers[0], 1);
    assert!(received(&fixture.consumer).is_empty());
    send_barrier(&fixture.producers[1], 2);
    send_barrier(&fixture.producers[0], 2);
    assert_eq!(received(&fixture.consumer), ["barrier 2"]);
    assert_eq!(*fixture.abandoned.lock(), [1]);
}

#[test]
fn unknown_channels_and_barriers_are_errors() {
    let fixture = fixture();
    assert!(fixture.producers[0].send(0, 1, vec![1]).is_err());
    assert!(fixture.producers[0].send(1, 0, vec![1]).is_err());
    assert!(fixture.producers[0].barrier(CheckpointId(9)).is_err());
}
