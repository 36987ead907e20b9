//! What a call in an expression gives. Names are Datafaker's; its case and underscores do not matter.

use std::sync::Arc;

use chrono::DateTime;
use rand::RngExt;
use rand::distr::Distribution;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use weir_connectors_api::options::nearest;

use super::words::WORDS;

/// Gives a value from random numbers and the clock, in milliseconds.
pub(super) type Provider = Arc<dyn Fn(&mut SmallRng, i64) -> String + Send + Sync>;

/// Calls without arguments.
type Plain = fn(&mut SmallRng) -> String;

/// `#{...}` stands for a word of another provider, `#` for a digit, `?` for a letter.
const COMPOSED: &[(&str, &str)] = &[
    ("address.buildingnumber", "###"),
    (
        "address.fulladdress",
        "### #{address.streetname}, #{address.city}, #{address.stateabbr} #####",
    ),
    ("address.streetaddress", "### #{address.streetname}"),
    ("address.zipcode", "#####"),
    ("business.creditcardnumber", "####-####-####-####"),
    ("company.name", "#{name.lastname} #{company.suffix}"),
    ("file.filename", "#{lorem.word}.#{file.extension}"),
    ("finance.creditcard", "####-####-####-####"),
    ("internet.domainname", "#{lorem.word}.example.com"),
    (
        "internet.emailaddress",
        "#{lorem.word}.#{lorem.word}##@example.com",
    ),
    ("internet.safeemailaddress", "#{lorem.word}##@example.com"),
    ("internet.url", "www.#{lorem.word}.example.com"),
    ("internet.username", "#{lorem.word}.#{lorem.word}##"),
    ("lorem.character", "?"),
    (
        "lorem.sentence",
        "#{lorem.word} #{lorem.word} #{lorem.word} #{lorem.word} #{lorem.word}.",
    ),
    ("name.fullname", "#{name.firstname} #{name.lastname}"),
    ("name.name", "#{name.firstname} #{name.lastname}"),
    ("name.username", "#{lorem.word}.#{lorem.word}##"),
    ("phonenumber.cellphone", "(###) ###-####"),
    ("phonenumber.phonenumber", "(###) ###-####"),
];

const PLAIN: &[(&str, Plain)] = &[
    ("address.latitude", |random| coordinate(random, 90.0)),
    ("address.longitude", |random| coordinate(random, 180.0)),
    ("bool.bool", |random| random.random::<bool>().to_string()),
    ("color.hex", |random| {
        format!("#{:06x}", random.random_range(0..0x100_0000))
    }),
    ("commerce.price", |random| decimal(random, 0.0, 100.0, 2)),
    ("internet.ipv4address", |random| {
        std::net::Ipv4Addr::from(random.random::<u32>()).to_string()
    }),
    ("internet.ipv6address", |random| {
        std::net::Ipv6Addr::from(random.random::<u128>()).to_string()
    }),
    ("internet.macaddress", |random| {
        let bytes: [u8; 6] = random.random();
        bytes.map(|byte| format!("{byte:02x}")).join(":")
    }),
    ("internet.publicipv4address", |random| {
        std::net::Ipv4Addr::from(random.random::<u32>()).to_string()
    }),
    ("internet.uuid", uuid),
    ("number.digit", |random| {
        random.random_range(0..10).to_string()
    }),
    ("number.randomdigit", |random| {
        random.random_range(0..10).to_string()
    }),
    ("number.randomdigitnotzero", |random| {
        random.random_range(1..10).to_string()
    }),
    ("number.randomnumber", |random| {
        random.random_range(0..1_000_000_000).to_string()
    }),
];

/// Calls with arguments: name, what it takes.
const WITH_ARGUMENTS: &[(&str, &str)] = &[
    ("bothify", "a pattern such as '??-##'"),
    (
        "date.birthday",
        "no arguments, or a minimum and a maximum age",
    ),
    ("date.future", "a number and a unit, such as '15','SECONDS'"),
    ("date.past", "a number and a unit, such as '15','SECONDS'"),
    ("letterify", "a pattern such as '??'"),
    (
        "number.numberbetween",
        "a lower bound and a greater, exclusive upper bound",
    ),
    (
        "number.randomdouble",
        "the number of decimal places, a minimum and a maximum",
    ),
    ("numerify", "a pattern such as '##'"),
    ("options.option", "at least one string"),
    ("regexify", "a regular expression"),
    ("time.future", "a number and a unit, such as '15','SECONDS'"),
    ("time.past", "a number and a unit, such as '15','SECONDS'"),
];

/// # Errors
/// There is no such name, or its arguments are wrong.
pub(super) fn find(name: &str, arguments: &[String]) -> Result<Provider, String> {
    let wanted = name.to_ascii_lowercase().replace('_', "");
    if let Some((_, takes)) = WITH_ARGUMENTS.iter().find(|(known, _)| *known == wanted) {
        return with_arguments(&wanted, arguments).ok_or_else(|| format!("'{name}' takes {takes}"));
    }
    if !arguments.is_empty() {
        return Err(format!("'{name}' with arguments is not supported yet"));
    }
    if let Some((_, plain)) = PLAIN.iter().find(|(known, _)| *known == wanted) {
        return Ok(Arc::new(|random, _| plain(random)));
    }
    // Older versions say "spells".
    let singular = wanted.strip_suffix('s').unwrap_or(&wanted);
    let mut words = WORDS.iter();
    if let Some((_, words)) = words.find(|(known, _)| *known == wanted || *known == singular) {
        return Ok(Arc::new(|random, _| word(random, words)));
    }
    if let Some((_, composed)) = COMPOSED.iter().find(|(known, _)| *known == wanted) {
        return Ok(Arc::new(|random, _| compose(composed, random)));
    }
    let plain = PLAIN.iter().map(|(known, _)| *known);
    let words = WORDS.iter().chain(COMPOSED).map(|(known, _)| *known);
    let names = plain.chain(words);
    let names = names.chain(WITH_ARGUMENTS.iter().map(|(known, _)| *known));
    let hint = match nearest(&wanted, names) {
        Some(near) => format!("did you mean '{near}'?"),
        None => "use Options.option to choose from your own list of values".to_owned(),
    };
    Err(format!("'{name}' is not supported yet; {hint}"))
}

fn with_arguments(name: &str, arguments: &[String]) -> Option<Provider> {
    let number = |at: usize| arguments.get(at)?.trim().parse::<i64>().ok();
    let one = || match arguments {
        [one] => Some(one.clone()),
        _ => None,
    };
    Some(match name {
        "options.option" if arguments.is_empty() => return None,
        "options.option" => {
            let texts = arguments.to_vec();
            Arc::new(move |random, _| texts.choose(random).cloned().unwrap_or_default())
        }
        "regexify" => {
            let pattern = rand_regex::Regex::compile(&one()?, 10).ok()?;
            Arc::new(move |random, _| pattern.sample(random))
        }
        "bothify" | "letterify" | "numerify" => {
            let wanted = one()?;
            Arc::new(move |random, _| pattern(&wanted, random))
        }
        "number.numberbetween" => {
            let (from, to) = (number(0)?, number(1)?);
            if from > to {
                return None;
            }
            let last = to.saturating_sub(1).max(from);
            Arc::new(move |random, _| random.random_range(from..=last).to_string())
        }
        "number.randomdouble" => {
            let (digits, from, to) = (number(0)?, number(1)?, number(2)?);
            if from > to {
                return None;
            }
            let digits = usize::try_from(digits).ok()?;
            Arc::new(move |random, _| decimal(random, from as f64, to as f64, digits))
        }
        "date.birthday" => {
            let (youngest, oldest) = match arguments {
                [] => (18, 65),
                _ => (number(0)?, number(1)?),
            };
            const YEAR_MS: i64 = 31_557_600_000;
            let range = youngest * YEAR_MS..=oldest * YEAR_MS;
            (!range.is_empty()).then_some(())?;
            Arc::new(move |random, now_ms| moment(now_ms - random.random_range(range.clone())))
        }
        _ => {
            let unit = arguments.last()?.trim().to_ascii_lowercase();
            let unit_ms = match unit.trim_end_matches('s') {
                "millisecond" => 1,
                "second" => 1_000,
                "minute" => 60_000,
                "hour" => 3_600_000,
                "day" => 86_400_000,
                _ => return None,
            };
            let most = number(0)?.checked_mul(unit_ms)?;
            let least = match arguments.len() {
                2 => 0,
                3 => number(1)?.checked_mul(unit_ms)?,
                _ => return None,
            };
            if !(0..=most).contains(&least) {
                return None;
            }
            let sign = if name.ends_with("past") { -1 } else { 1 };
            let is_time = name.starts_with("time");
            Arc::new(move |random, now_ms| {
                let moment = moment(now_ms + sign * random.random_range(least..=most));
                match is_time {
                    // Between the date and the fraction.
                    true => moment.get(11..19).unwrap_or_default().to_owned(),
                    false => moment,
                }
            })
        }
    })
}

fn word(random: &mut SmallRng, words: &str) -> String {
    let words: Vec<&str> = words.split(", ").collect();
    words.choose(random).map_or_default(ToString::to_string)
}

/// `2026-03-31 18:40:00.123`, in UTC.
fn moment(ms: i64) -> String {
    DateTime::from_timestamp_millis(ms)
        .map_or_default(|time| time.format("%Y-%m-%d %H:%M:%S%.3f").to_string())
}

fn decimal(random: &mut SmallRng, from: f64, to: f64, digits: usize) -> String {
    let value = from + (to - from) * random.random::<f64>();
    format!("{value:.digits$}")
}

fn coordinate(random: &mut SmallRng, limit: f64) -> String {
    decimal(random, -limit, limit, 6)
}

/// `?` is a letter, `#` a digit.
fn pattern(pattern: &str, random: &mut SmallRng) -> String {
    let drawn = pattern.chars().map(|character| match character {
        '?' => char::from(random.random_range(b'a'..=b'z')),
        '#' => char::from(random.random_range(b'0'..=b'9')),
        other => other,
    });
    drawn.collect()
}

fn uuid(random: &mut SmallRng) -> String {
    uuid::Builder::from_random_bytes(random.random())
        .into_uuid()
        .to_string()
}

/// One of [`COMPOSED`].
fn compose(text: &str, random: &mut SmallRng) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, call)) = rest.split_once("#{") {
        out.push_str(&pattern(before, random));
        let (name, behind) = call.split_once('}').unwrap_or((call, ""));
        let words = WORDS.iter().find(|(known, _)| *known == name);
        out.push_str(&words.map_or_else(String::new, |(_, words)| word(random, words)));
        rest = behind;
    }
    out + &pattern(rest, random)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    #[test]
    fn what_is_composed_has_all_its_words() {
        for (name, text) in COMPOSED {
            for call in text.split("#{").skip(1) {
                let (word, _) = call.split_once('}').unwrap();
                assert!(
                    WORDS.iter().any(|(known, _)| *known == word),
                    "{name}: {word}"
                );
            }
            let value = find(name, &[]).unwrap()(&mut SmallRng::seed_from_u64(1), 0);
            assert!(!value.is_empty() && !value.contains('#'), "{name}: {value}");
        }
    }
}
