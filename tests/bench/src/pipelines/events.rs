//! The generated events, and when they are due.

use std::ops::Range;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::PARTITIONS;

pub const USERS: u64 = 100_000;
/// The events of a backlog have the times of a stream with this rate.
const BACKLOG_RATE: u64 = 50_000;
const KINDS: [&str; 4] = ["view", "click", "cart", "purchase"];
const COUNTRIES: [&str; 10] = ["AU", "BR", "CA", "DE", "FR", "GB", "IN", "JP", "MX", "US"];
const SYSTEMS: [&str; 4] = ["Android 15", "iOS 19.2", "Windows 11", "macOS 26"];
const AGENT: &str =
    "Mozilla/5.0 AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36";

pub const COLUMNS: &str = "id BIGINT, uuid STRING, time_ms BIGINT, user_id BIGINT, kind STRING, amount BIGINT, \
    device ROW<os STRING, agent STRING, width INT>, geo ROW<country STRING, city STRING, ip STRING>, \
    page ROW<url STRING, referrer STRING>, tags ARRAY<STRING>";

/// Consecutive events that are measured together. The last one of each partition closes the windows of the others.
#[derive(Debug, Clone, Default)]
pub struct Phase {
    pub ids: Range<u64>,
    /// Events per second; `None` for a backlog.
    pub rate: Option<u64>,
    start_ms: u64,
}

impl Phase {
    pub fn next(&self, events: u64, rate: Option<u64>) -> Self {
        let events = events.next_multiple_of(PARTITIONS.into());
        Self {
            ids: self.ids.end..self.ids.end + events,
            rate,
            start_ms: self.end_ms().max(1_800_000_000_000),
        }
    }

    pub fn end_ms(&self) -> u64 {
        if self.ids.is_empty() {
            self.start_ms
        } else {
            self.time_ms(self.ids.end) + 2000
        }
    }

    /// Counted from the start of the phase.
    pub fn due(&self, id: u64) -> Duration {
        Duration::from_micros(
            (id - self.ids.start) * 1_000_000 / self.rate.unwrap_or(BACKLOG_RATE).max(1),
        )
    }

    fn time_ms(&self, id: u64) -> u64 {
        self.start_ms + self.due(id).as_millis() as u64
    }

    pub fn events(&self) -> impl Iterator<Item = Event> {
        self.ids.clone().map(|id| self.event(id))
    }

    pub fn event(&self, id: u64) -> Event {
        let is_last = id + u64::from(PARTITIONS) >= self.ids.end;
        Event {
            id,
            time_ms: if is_last {
                self.end_ms()
            } else {
                self.time_ms(id)
            },
            is_last,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Event {
    pub id: u64,
    pub time_ms: u64,
    pub is_last: bool,
}

fn draw(id: u64, field: u64) -> u64 {
    xxh3_64_with_seed(&id.to_le_bytes(), field)
}

impl Event {
    pub fn partition(self) -> i32 {
        (self.id % u64::from(PARTITIONS)) as i32
    }

    /// One event in ten repeats the UUID, or updates the order, of an earlier event in its partition.
    pub fn original(self) -> Self {
        let earlier = self.id.checked_sub(1004).filter(|_| self.id % 10 == 9);
        Self {
            id: earlier.unwrap_or(self.id),
            ..self
        }
    }

    pub fn user(self) -> u64 {
        draw(self.original().id, 1) % USERS
    }

    pub fn kind(self) -> &'static str {
        KINDS[draw(self.id, 2) as usize % KINDS.len()]
    }

    pub fn amount(self) -> u64 {
        draw(self.id, 3) % 100_000
    }

    pub fn country(self) -> &'static str {
        country(self.user())
    }

    pub fn url(self) -> String {
        format!(
            "https://shop.example/products/{}?campaign={}",
            draw(self.id, 4) % 50_000,
            self.id % 97
        )
    }

    pub fn uuid(self) -> String {
        let [high, low] = [5, 6].map(|field| draw(self.original().id, field));
        format!(
            "{:08x}-{:04x}-{:04x}-{:04x}-{:012x}",
            high >> 32,
            (high >> 16) as u16,
            high as u16,
            low as u16,
            low >> 16
        )
    }

    fn details(self) -> Details {
        let user = self.user();
        Details {
            os: SYSTEMS[user as usize % SYSTEMS.len()],
            width: 360 + user % 1500,
            city: format!("city-{}", user % 2000),
            ip: format!("10.{}.{}.{}", user >> 16, (user >> 8) as u8, user as u8),
            referrer: format!("https://search.example/?q={:x}", draw(self.id, 7)),
            tags: [
                format!("segment-{}", user % 12),
                format!("test-{}", self.id % 5),
            ],
        }
    }

    pub fn json(self) -> String {
        let Self { id, time_ms, .. } = self;
        let (uuid, user, kind, amount, country, url) = (
            self.uuid(),
            self.user(),
            self.kind(),
            self.amount(),
            self.country(),
            self.url(),
        );
        let Details {
            os,
            width,
            city,
            ip,
            referrer,
            tags: [segment, test],
        } = self.details();
        format!(
            "{{\"id\":{id},\"uuid\":\"{uuid}\",\"time_ms\":{time_ms},\"user_id\":{user},\"kind\":\"{kind}\",\"amount\":{amount},\
             \"device\":{{\"os\":\"{os}\",\"agent\":\"{AGENT}\",\"width\":{width}}},\
             \"geo\":{{\"country\":\"{country}\",\"city\":\"{city}\",\"ip\":\"{ip}\"}},\
             \"page\":{{\"url\":\"{url}\",\"referrer\":\"{referrer}\"}},\"tags\":[\"{segment}\",\"{test}\"]}}"
        )
    }

    /// In the schema that Flink derives from [`COLUMNS`].
    pub fn avro(self) -> Vec<u8> {
        let (mut out, details) = (Avro(Vec::with_capacity(400)), self.details());
        out.number(self.id).text(&self.uuid()).number(self.time_ms);
        out.number(self.user())
            .text(self.kind())
            .number(self.amount());
        out.present()
            .text(details.os)
            .text(AGENT)
            .number(details.width);
        out.present()
            .text(self.country())
            .text(&details.city)
            .text(&details.ip);
        out.present().text(&self.url()).text(&details.referrer);
        out.number(2)
            .text(&details.tags[0])
            .text(&details.tags[1])
            .varint(0);
        out.0
    }

    /// The insertion or update of an order.
    pub fn debezium(self) -> String {
        let order = self.original();
        let row = |version: Self| {
            let (id, amount, url) = (version.id, version.amount(), version.url());
            format!(
                r#"{{"order_id":{},"id":{id},"user_id":{},"amount":{amount},"url":"{url}"}}"#,
                order.id,
                order.user()
            )
        };
        envelope(
            (order.id != self.id).then(|| row(order)),
            &row(self),
            self.time_ms,
        )
    }
}

struct Details {
    os: &'static str,
    width: u64,
    city: String,
    ip: String,
    referrer: String,
    tags: [String; 2],
}

fn country(user: u64) -> &'static str {
    COUNTRIES[draw(user, 8) as usize % COUNTRIES.len()]
}

/// The insertion of a customer.
pub fn customer(user: u64) -> String {
    envelope(
        None,
        &format!(
            r#"{{"user_id":{user},"name":"customer-{user}","country":"{}"}}"#,
            country(user)
        ),
        0,
    )
}

fn envelope(before: Option<String>, after: &str, time_ms: u64) -> String {
    let (operation, before) = before.as_deref().map_or(('c', "null"), |row| ('u', row));
    format!(
        "{{\"before\":{before},\"after\":{after},\"source\":{{\"version\":\"3.2.0.Final\",\"connector\":\"postgresql\",\
         \"name\":\"shop\",\"ts_ms\":{time_ms},\"snapshot\":\"false\",\"db\":\"shop\",\"schema\":\"public\",\"table\":\"changes\",\
         \"txId\":{time_ms},\"lsn\":{time_ms},\"xmin\":null}},\"op\":\"{operation}\",\"ts_ms\":{time_ms},\"transaction\":null}}"
    )
}

/// Writes values of unions with null.
struct Avro(Vec<u8>);

impl Avro {
    fn varint(&mut self, value: u64) -> &mut Self {
        prost::encoding::encode_varint(value << 1, &mut self.0);
        self
    }

    fn present(&mut self) -> &mut Self {
        self.varint(1)
    }

    fn number(&mut self, value: u64) -> &mut Self {
        self.present().varint(value)
    }

    fn text(&mut self, text: &str) -> &mut Self {
        self.number(text.len() as u64).0.extend(text.bytes());
        self
    }
}
