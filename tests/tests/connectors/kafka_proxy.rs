//! A broker behind a proxy that records Weir's requests and can cut off those of one type.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;

use parking_lot::Mutex;
use weir_tests::services::Service;

pub const PRODUCE: i16 = 0;
pub const FETCH: i16 = 1;
pub const INIT_PRODUCER_ID: i16 = 22;
pub const END_TXN: i16 = 26;
pub const DESCRIBE_CONFIGS: i16 = 32;

#[derive(Debug, Clone, Copy)]
pub struct Request {
    /// Connections are numbered as they are accepted.
    pub connection: usize,
    pub api_key: i16,
    pub bytes: usize,
}

#[derive(Default)]
struct Traffic {
    requests: Vec<Request>,
    blocked: Option<i16>,
}

pub struct ProxiedKafka {
    pub brokers: String,
    traffic: Arc<Mutex<Traffic>>,
    _service: Service,
}

impl ProxiedKafka {
    pub fn start(instance: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let brokers = listener.local_addr().unwrap().to_string();
        let advertised = format!("advertised.listeners=PLAINTEXT://{brokers}");
        let service = Service::kafka_with(instance, &advertised).unwrap();
        let (target, traffic) = (service.address(), Arc::<Mutex<Traffic>>::default());
        let shared = Arc::clone(&traffic);
        std::thread::spawn(move || {
            for (number, client) in listener.incoming().flatten().enumerate() {
                let Ok(broker) = TcpStream::connect(&target) else {
                    return;
                };
                let traffic = Arc::clone(&shared);
                std::thread::spawn(move || relay(number, &client, &broker, &traffic));
            }
        });
        Self {
            brokers,
            traffic,
            _service: service,
        }
    }

    /// Closes each of Weir's connections that sends a request of this type, without forwarding it.
    pub fn block(&self, api_key: Option<i16>) {
        self.traffic.lock().blocked = api_key;
    }

    /// Weir's requests since the last call, including blocked ones.
    pub fn take_requests(&self) -> Vec<Request> {
        std::mem::take(&mut self.traffic.lock().requests)
    }
}

fn relay(connection: usize, client: &TcpStream, broker: &TcpStream, traffic: &Mutex<Traffic>) {
    let close = || [client, broker].map(|socket| socket.shutdown(Shutdown::Both).ok());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            client.set_nodelay(true).ok();
            std::io::copy(&mut { broker }, &mut { client }).ok();
            close()
        });
        broker.set_nodelay(true).ok();
        forward_requests(connection, client, broker, traffic).ok();
        close();
    });
}

fn forward_requests(
    connection: usize,
    mut client: &TcpStream,
    mut broker: &TcpStream,
    traffic: &Mutex<Traffic>,
) -> std::io::Result<()> {
    loop {
        let mut length = [0; 4];
        client.read_exact(&mut length)?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        client.read_exact(&mut frame)?;
        // The header: API key, version, correlation ID, and the client ID with its length.
        if frame[10..].starts_with(b"weir") {
            let api_key = i16::from_be_bytes([frame[0], frame[1]]);
            let mut traffic = traffic.lock();
            traffic.requests.push(Request {
                connection,
                api_key,
                bytes: frame.len(),
            });
            if traffic.blocked == Some(api_key) {
                return Ok(());
            }
        }
        broker.write_all(&[&length, frame.as_slice()].concat())?;
    }
}
