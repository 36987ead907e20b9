//! Learns the order of members in the objects of a stream. The next member is then recognized by one vector comparison of the
//! bytes between two values, without parsing its name or searching for its column. Any other input takes the general path.

use ahash::AHashMap;

use super::parser::{Label, Parsed, Parser};

/// Beyond these, names are probably data, as in a map.
const MEMBERS_PER_OBJECT_MAX: usize = 512;
const MEMBERS_MAX: usize = 4096;
/// Of skipped objects and arrays.
const DEPTH_MAX: usize = 16;

/// A position in the records: the root, or the value of a member. Array elements and map values share that of their container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place(u16);

impl Place {
    /// Nothing is learned here or below.
    pub(super) const UNKNOWN: Self = Self(0);
    pub(super) const ROOT: Self = Self(1);
}

#[derive(Clone, Copy)]
struct Member {
    /// From the end of the previous value, or of the opening brace, to the start of this value.
    label: Label,
    /// The index of its column among those of the object.
    field: Option<u16>,
    /// The member that has followed it last.
    next: Place,
    /// If its value is an object: the latest first member.
    first: Place,
}

impl Member {
    const EMPTY: Self = Self {
        label: Label::NONE,
        field: None,
        next: Place::UNKNOWN,
        first: Place::UNKNOWN,
    };
}

/// Where the parser is among the members of an object.
pub(super) struct Cursor {
    object: Place,
    /// `None` before the first member.
    previous: Option<Place>,
    expected: Place,
}

impl Cursor {
    pub(super) fn is_first(&self) -> bool {
        self.previous.is_none()
    }

    /// Of the member whose value is next.
    pub(super) fn place(&self) -> Place {
        self.previous.unwrap_or(Place::UNKNOWN)
    }
}

pub(super) struct Shapes {
    members: Vec<Member>,
    /// For each of `members`: the known members of its value.
    by_label: Vec<AHashMap<Box<[u8]>, Place>>,
}

impl Shapes {
    pub(super) fn new() -> Self {
        Self {
            members: vec![Member::EMPTY; 2],
            by_label: vec![AHashMap::new(); 2],
        }
    }

    #[inline(always)]
    fn at(&mut self, place: Place) -> &mut Member {
        &mut self.members[usize::from(place.0)]
    }

    #[inline(always)]
    pub(super) fn enter(&mut self, object: Place) -> Cursor {
        Cursor {
            object,
            previous: None,
            expected: self.at(object).first,
        }
    }

    /// Moves to the value of the expected member if that is next, and returns its column's index if it has one.
    #[inline(always)]
    pub(super) fn take_expected(
        &mut self,
        cursor: &mut Cursor,
        parser: &mut Parser<'_>,
    ) -> Option<Option<usize>> {
        let member = self.at(cursor.expected);
        parser.take_label(&member.label).then(|| {
            (cursor.previous, cursor.expected) = (Some(cursor.expected), member.next);
            member.field.map(usize::from)
        })
    }

    /// Records the member that the general path has found instead, and returns its column's index if it has one. `text` is its label.
    /// `find` is asked only about a new member.
    pub(super) fn learn(
        &mut self,
        cursor: &mut Cursor,
        text: &[u8],
        find: impl FnOnce() -> Option<usize>,
    ) -> Option<usize> {
        let known = self
            .by_label
            .get(usize::from(cursor.object.0))
            .and_then(|members| members.get(text));
        let (found, field) = match known.copied() {
            Some(known) => (Some(known), self.at(known).field.map(usize::from)),
            None => {
                let field = find();
                (self.add(cursor.object, text, field), field)
            }
        };
        match cursor.previous.replace(found.unwrap_or(Place::UNKNOWN)) {
            None => self.at(cursor.object).first = cursor.place(),
            Some(Place::UNKNOWN) => {}
            Some(previous) => self.at(previous).next = cursor.place(),
        }
        cursor.expected = self.at(cursor.place()).next;
        field
    }

    fn add(&mut self, object: Place, text: &[u8], field: Option<usize>) -> Option<Place> {
        let known = &mut self.by_label[usize::from(object.0)];
        if object == Place::UNKNOWN || known.len() == MEMBERS_PER_OBJECT_MAX {
            return None;
        }
        let label = Label::new(text)?;
        let field = field.map(u16::try_from).transpose().ok()?;
        let place =
            (self.members.len() < MEMBERS_MAX).then_some(Place(self.members.len() as u16))?;
        self.members.push(Member {
            label,
            field,
            ..Member::EMPTY
        });
        known.insert(text.into(), place);
        self.by_label.push(AHashMap::new());
        Some(place)
    }

    /// Like [`Parser::skip`].
    #[inline(always)]
    pub(super) fn skip(
        &mut self,
        place: Place,
        parser: &mut Parser<'_>,
        scratch: &mut String,
    ) -> Parsed<()> {
        let start = parser.position();
        if self.pass_value(place, parser, scratch, 0).is_some() {
            return Ok(());
        }
        parser.rewind(start);
        parser.skip(scratch)
    }

    /// `None` after an error, which the general path then describes.
    #[inline(always)]
    fn pass_value(
        &mut self,
        place: Place,
        parser: &mut Parser<'_>,
        scratch: &mut String,
        depth: usize,
    ) -> Option<()> {
        match parser.peek() {
            b'{' | b'[' if place == Place::UNKNOWN || depth == DEPTH_MAX => {
                parser.skip_nested(scratch, depth).ok()
            }
            b'{' => self.pass_object(place, parser, scratch, depth + 1),
            b'[' => self.pass_array(place, parser, scratch, depth + 1),
            first => parser.skip_scalar(first, scratch).ok(),
        }
    }

    #[inline(never)]
    fn pass_object(
        &mut self,
        place: Place,
        parser: &mut Parser<'_>,
        scratch: &mut String,
        depth: usize,
    ) -> Option<()> {
        parser.take(b'{');
        let mut cursor = self.enter(place);
        loop {
            if self.take_expected(&mut cursor, parser).is_none() {
                let start = parser.position();
                if parser.take(b'}') {
                    return Some(());
                }
                (cursor.is_first() || parser.take(b',')).then_some(())?;
                parser.open_key().ok()?;
                parser.string(scratch).ok()?;
                parser.take(b':').then_some(())?;
                self.learn(&mut cursor, parser.since(start), || None);
            }
            self.pass_value(cursor.place(), parser, scratch, depth)?;
        }
    }

    #[inline(never)]
    fn pass_array(
        &mut self,
        place: Place,
        parser: &mut Parser<'_>,
        scratch: &mut String,
        depth: usize,
    ) -> Option<()> {
        parser.take(b'[');
        if parser.take(b']') {
            return Some(());
        }
        loop {
            self.pass_value(place, parser, scratch, depth)?;
            if !parser.take(b',') {
                return parser.take(b']').then_some(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::datatypes::{DataType, Field, Schema};
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom as _;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::Decoder as _;
    use crate::json::{JsonDecoder, JsonOptions};

    const LONG: &str = "a_name_that_is_longer_than_any_label";

    fn value(random: &mut StdRng, depth: usize) -> String {
        let scalars = [
            "1",
            "-20",
            "2.5e1",
            "null",
            "true",
            "\"é\"",
            "\"a\\\"b\"",
            "\"a text that is longer than one block\"",
        ];
        match random.random_range(0..if depth < 3 { 8 } else { 5 }) {
            5 => format!(
                "[{}]",
                Vec::from_iter((0..random.random_range(0..3)).map(|_| value(random, depth + 1)))
                    .join(",")
            ),
            6.. => object(random, depth + 1),
            _ => (*scalars.choose(random).unwrap()).to_owned(),
        }
    }

    fn object(random: &mut StdRng, depth: usize) -> String {
        let mut members = Vec::new();
        for name in [
            LONG,
            "n",
            "skipped",
            "row",
            "\\u006e",
            "rows",
            "map",
            "a_skipped_name_of_two_blocks",
            "text",
        ] {
            if random.random_bool(0.6) {
                let blank = if random.random_bool(0.05) { " " } else { "" };
                members.push(format!("{blank}\"{name}\":{}", value(random, depth)));
            }
        }
        format!("{{{}}}", members.join(","))
    }

    fn record(random: &mut StdRng) -> Vec<u8> {
        let mut bytes = object(random, 0).into_bytes();
        let at = random.random_range(0..bytes.len());
        match random.random_range(0..8) {
            0 => bytes.truncate(at),
            1 => drop(bytes.remove(at)),
            2 => bytes.insert(at, *b"{}[],:\" ".choose(random).unwrap()),
            3 => bytes.insert(1, b','),
            _ => {}
        }
        bytes
    }

    #[test]
    fn learned_shapes_give_the_rows_and_errors_of_the_general_path() {
        let field = |name, data_type| Field::new(name, data_type, true);
        let row = DataType::Struct(
            vec![field("text", DataType::Utf8), field("n", DataType::Int64)].into(),
        );
        let key = Field::new("key", DataType::Utf8, false);
        let schema = Arc::new(Schema::new(vec![
            field("n", DataType::Int64),
            field(LONG, DataType::Utf8),
            field("row", row.clone()),
            field("rows", DataType::new_list(row.clone(), true)),
            Field::new_map("map", "entries", key, field("value", row), false, true),
        ]));
        for seed in 0..20 {
            let mut random = StdRng::seed_from_u64(seed);
            let options = JsonOptions {
                ignore_parse_errors: seed % 4 != 0,
                ..JsonOptions::default()
            };
            let [mut learning, mut general] =
                [(); 2].map(|()| JsonDecoder::new(Arc::clone(&schema), &options).unwrap());
            general.root_place = Place::UNKNOWN;
            for _ in 0..200 {
                let record = record(&mut random);
                let [actual, expected] = [&mut learning, &mut general].map(|decoder| {
                    let decoded = decoder.decode(&[&record, &record]);
                    let parts = decoded.map(|decoded| {
                        (
                            decoded.columns,
                            decoded.record_of_row,
                            decoded.skipped,
                            decoded.nulled,
                        )
                    });
                    format!("{parts:?}")
                });
                assert_eq!(
                    actual,
                    expected,
                    "seed {seed}: {}",
                    String::from_utf8_lossy(&record)
                );
            }
        }
    }

    #[test]
    fn names_that_are_data_take_bounded_memory() {
        let (mut shapes, mut scratch) = (Shapes::new(), String::new());
        for number in 0..20_000 {
            let text = format!("{{\"{}\":{{\"{number}\":1}}}}", number % 700);
            let mut parser = Parser::new(&text);
            shapes.skip(Place::ROOT, &mut parser, &mut scratch).unwrap();
            assert_eq!(parser.position(), text.len());
        }
        assert!(shapes.members.len() <= MEMBERS_MAX);
    }
}
