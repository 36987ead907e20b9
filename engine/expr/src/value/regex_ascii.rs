//! Matches simple patterns in short ASCII texts.
//!
//! The `regex` crate reads a match three times: for its end, its start and its groups. On short texts
//! that costs several times as much as the single pass here. A search that would backtrack a lot
//! gives up and is left to the crate, so the total time stays linear. Look-around is matched here too,
//! because `fancy-regex` starts that crate's automaton for each of its parts, at each position.

use std::ops::Range;

use fancy_regex::{Assertion, Expr, LookAround};
use memchr::memmem::Finder;

/// On longer texts, the crate's vectorized search for literals is faster.
const TEXT_BYTES: usize = 512;
/// Bounds the recursion, since a program has no loops.
const STEPS: usize = 64;
/// A search may take this much work, plus some for each byte of the text.
const WORK: usize = 64;
const WORK_PER_BYTE: usize = 2;
/// How many times that a pattern with look-around may take. The alternative backtracks too.
const LOOK_EFFORT: usize = 32;
/// The work of a start that fails. With many of them, the crate's automaton is faster.
const FALSE_START: usize = 16;

/// The byte range of a match, and that of the requested group if it took part.
pub(crate) type Found = (Range<usize>, Option<Range<usize>>);

type Class = [bool; 256];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct GaveUp;

enum Step {
    Literal(Vec<u8>),
    Run(Box<Run>),
    /// Tries the next step, and then the one at this index.
    Fork(usize),
    Jump(usize),
    Open(usize),
    Close(usize),
    Start,
    End,
    /// `\b`, or else `\B`.
    Boundary(bool),
    /// Tries the next steps up to their `Accept`, and goes on at this index without coming back.
    Look(Look, usize),
    Accept,
}

#[derive(Clone, Copy)]
enum Look {
    /// Starts `back` characters earlier, and takes none.
    Around { back: usize, negated: bool },
    /// An atomic group, which takes what it has matched.
    Atomic,
}

/// A repeated character class.
struct Run {
    class: Class,
    least: usize,
    most: usize,
    greedy: bool,
    /// What follows cannot start with one of its characters, so only the longest run can match.
    is_final: bool,
}

/// What the steps from some index on can start with.
struct Starts {
    bytes: Class,
    /// They can match without reading a character.
    anywhere: bool,
    at_text_end: bool,
}

impl Starts {
    /// `None` is the end of the text.
    fn admits(&self, next: Option<&u8>) -> bool {
        self.anywhere || next.map_or(self.at_text_end, |byte| self.bytes[usize::from(*byte)])
    }
}

/// How the next position at which a match can start is found.
enum Scan {
    Nowhere,
    Literal(Box<Finder<'static>>),
    Bytes,
}

pub(super) struct Program {
    steps: Vec<Step>,
    /// What a match starts with at the start of the text, and further on.
    opening: Starts,
    later: Starts,
    scan: Scan,
    effort: usize,
}

impl Program {
    /// `None` if the pattern, in the syntax of the `regex` crate, needs more than these steps offer.
    pub fn compile(pattern: &str) -> Option<Self> {
        let mut steps = Vec::new();
        emit(&Expr::parse_tree(pattern).ok()?.expr, &mut 0, &mut steps)?;
        let mut opening = starts(&steps, true);
        for (step, next) in steps.iter_mut().zip(&opening[1..]) {
            if let Step::Run(run) = step {
                let overlaps = run.class.iter().zip(&next.bytes).any(|(a, b)| *a && *b);
                run.is_final = !(overlaps || next.anywhere);
            }
        }
        let later = starts(&steps, false).swap_remove(0);
        let bytes: Vec<u8> = (0..128).filter(|byte| later.admits(Some(byte))).collect();
        let literal = |text| Scan::Literal(Box::new(Finder::new(text).into_owned()));
        let scan = match (leading(&steps), bytes.as_slice()) {
            (_, []) => Scan::Nowhere,
            (Some(Step::Literal(text)), _) => literal(text),
            (_, [_]) => literal(&bytes),
            _ => Scan::Bytes,
        };
        let looks = steps.iter().any(|step| matches!(step, Step::Look(..)));
        Some(Self {
            effort: if looks { LOOK_EFFORT } else { 1 },
            opening: opening.swap_remove(0),
            steps,
            later,
            scan,
        })
    }

    /// The first match at or after the offset `start`.
    pub fn find(
        &self,
        text: &str,
        mut start: usize,
        group: usize,
    ) -> Result<Option<Found>, GaveUp> {
        if text.len() > TEXT_BYTES || !text.is_ascii() {
            return Err(GaveUp);
        }
        let text = text.as_bytes();
        let work = self.effort * (WORK + WORK_PER_BYTE * text.len());
        let mut search = Search {
            steps: &self.steps,
            text,
            group,
            work,
        };
        while let Some(candidate) = self.candidate(text, start) {
            start = candidate;
            if let Some((end, part)) = search.run(0, start, (usize::MAX, usize::MAX)) {
                let part = if group == 0 {
                    start..end
                } else {
                    part.0..part.1
                };
                return Ok(Some((start..end, (part.end != usize::MAX).then_some(part))));
            }
            search.work = search.work.saturating_sub(FALSE_START);
            if search.work == 0 {
                return Err(GaveUp);
            }
            start += match leading(&self.steps) {
                // A later start within the same run leads to the same failures.
                Some(Step::Run(run)) if run.most == usize::MAX => run.length(&text[start..]).max(1),
                _ => 1,
            };
        }
        Ok(None)
    }

    /// The next position at which a match may start.
    #[inline]
    fn candidate(&self, text: &[u8], from: usize) -> Option<usize> {
        let rest = text.get(from..)?;
        let found = match &self.scan {
            _ if from == 0 && self.opening.admits(rest.first()) => Some(0),
            _ if self.later.anywhere => Some(0),
            Scan::Nowhere => None,
            Scan::Literal(finder) => finder.find(rest),
            Scan::Bytes => rest
                .iter()
                .position(|it| self.later.bytes[usize::from(*it)]),
        };
        let found = found.or(self.later.at_text_end.then_some(rest.len()));
        found.map(|at| from + at)
    }
}

impl Run {
    fn length(&self, text: &[u8]) -> usize {
        let text = &text[..self.most.min(text.len())];
        let other = text.iter().position(|it| !self.class[usize::from(*it)]);
        other.unwrap_or(text.len())
    }
}

/// The first step that does more than open a group.
fn leading(steps: &[Step]) -> Option<&Step> {
    steps.iter().find(|step| !matches!(step, Step::Open(_)))
}

fn emit(expr: &Expr, groups: &mut usize, steps: &mut Vec<Step>) -> Option<()> {
    (steps.len() < STEPS).then_some(())?;
    match expr {
        Expr::Empty => {}
        Expr::Assertion(Assertion::StartText) => steps.push(Step::Start),
        Expr::Assertion(Assertion::EndText) => steps.push(Step::End),
        Expr::Assertion(Assertion::WordBoundary) => steps.push(Step::Boundary(true)),
        Expr::Assertion(Assertion::NotWordBoundary) => steps.push(Step::Boundary(false)),
        Expr::LookAround(inner, kind) => emit_look(inner, Some(*kind), groups, steps)?,
        Expr::AtomicGroup(inner) => emit_look(inner, None, groups, steps)?,
        Expr::Literal { val, casei: false } => steps.push(Step::Literal(val.clone().into_bytes())),
        Expr::Concat(parts) => {
            let is_literal = |part: &Expr| matches!(part, Expr::Literal { casei: false, .. });
            let mut follows_literal = false;
            for part in parts {
                match (part, steps.last_mut()) {
                    (Expr::Literal { val, casei: false }, Some(Step::Literal(text)))
                        if follows_literal =>
                    {
                        text.extend(val.bytes());
                    }
                    _ => emit(part, groups, steps)?,
                }
                follows_literal = is_literal(part);
            }
        }
        Expr::Group(inner) => {
            *groups += 1;
            let group = *groups;
            steps.push(Step::Open(group));
            emit(inner, groups, steps)?;
            steps.push(Step::Close(group));
        }
        Expr::Alt(choices) => emit_choice(&choices.iter().collect::<Vec<_>>(), groups, steps)?,
        Expr::Repeat {
            child,
            lo,
            hi,
            greedy,
        } => match (class(child), (*lo, *hi, *greedy)) {
            (Some(class), (least, most, greedy)) => steps.push(run(class, least, most, greedy)),
            (None, (0, 1, true)) => emit_choice(&[child, &Expr::Empty], groups, steps)?,
            _ => return None,
        },
        single => steps.push(run(class(single)?, 1, 1, true)),
    }
    Some(())
}

fn run(class: Class, least: usize, most: usize, greedy: bool) -> Step {
    Step::Run(Box::new(Run {
        class,
        least,
        most,
        greedy,
        is_final: false,
    }))
}

/// Without a `kind`, an atomic group. A look-behind must have a fixed length.
fn emit_look(
    inner: &Expr,
    kind: Option<LookAround>,
    groups: &mut usize,
    steps: &mut Vec<Step>,
) -> Option<()> {
    use LookAround::{LookAheadNeg, LookBehind, LookBehindNeg};
    let first = steps.len();
    steps.push(Step::Accept);
    emit(inner, groups, steps)?;
    let length = |step: &Step| match step {
        Step::Literal(text) => Some(text.len()),
        Step::Run(run) => (run.least == run.most).then_some(run.least),
        Step::Fork(_) | Step::Look(..) => None,
        _ => Some(0),
    };
    let back = match kind {
        Some(LookBehind | LookBehindNeg) => {
            steps[first + 1..].iter().map(length).sum::<Option<_>>()?
        }
        _ => 0,
    };
    let negated = matches!(kind, Some(LookAheadNeg | LookBehindNeg));
    let look = kind.map_or(Look::Atomic, |_| Look::Around { back, negated });
    steps.push(Step::Accept);
    steps[first] = Step::Look(look, steps.len());
    Some(())
}

fn emit_choice(choices: &[&Expr], groups: &mut usize, steps: &mut Vec<Step>) -> Option<()> {
    let (last, others) = choices.split_last()?;
    let mut jumps = Vec::new();
    for choice in others {
        let fork = steps.len();
        steps.push(Step::Fork(0));
        emit(choice, groups, steps)?;
        jumps.push(steps.len());
        steps.push(Step::Jump(0));
        steps[fork] = Step::Fork(steps.len());
    }
    emit(last, groups, steps)?;
    for jump in jumps {
        steps[jump] = Step::Jump(steps.len());
    }
    Some(())
}

/// The ASCII characters that an expression for a single character matches.
fn class(expr: &Expr) -> Option<Class> {
    let of = |takes: &dyn Fn(&str) -> bool| {
        std::array::from_fn(|code| {
            code < 128 && takes(char::from(code as u8).encode_utf8(&mut [0; 4]))
        })
    };
    match expr {
        Expr::Any {
            newline,
            crlf: false,
        } => Some(of(&|c| *newline || c != "\n")),
        Expr::Literal { val, casei: false } if val.chars().count() == 1 => Some(of(&|c| c == val)),
        Expr::Delegate {
            inner,
            casei: false,
        } => {
            let regex = regex::Regex::new(inner).ok()?;
            Some(of(&|c| regex.is_match(c)))
        }
        _ => None,
    }
}

/// For each step, and for the end of the program. All jumps lead forward.
fn starts(steps: &[Step], is_text_start: bool) -> Vec<Starts> {
    let nothing = |anywhere| Starts {
        bytes: [false; 256],
        anywhere,
        at_text_end: false,
    };
    let mut all: Vec<Starts> = (0..=steps.len()).map(|_| nothing(true)).collect();
    for (index, step) in steps.iter().enumerate().rev() {
        let mut own = nothing(false);
        let mut next = Vec::new();
        match step {
            Step::Literal(text) => match text.first() {
                Some(byte) => own.bytes[usize::from(*byte)] = true,
                None => next.push(index + 1),
            },
            Step::Run(run) => {
                own.bytes = run.class;
                next.extend((run.least == 0).then_some(index + 1));
            }
            Step::Fork(other) => next.extend([index + 1, *other]),
            Step::Jump(target) => next.push(*target),
            Step::Open(_) | Step::Close(_) | Step::Boundary(_) => next.push(index + 1),
            Step::Look(
                Look::Atomic
                | Look::Around {
                    back: 0,
                    negated: false,
                },
                _,
            ) => next.push(index + 1),
            Step::Look(_, after) => next.push(*after),
            Step::Accept => own.anywhere = true,
            Step::Start => next.extend(is_text_start.then_some(index + 1)),
            Step::End => own.at_text_end = true,
        }
        for next in next.into_iter().map(|next| &all[next]) {
            own.bytes = std::array::from_fn(|byte| own.bytes[byte] || next.bytes[byte]);
            own.anywhere |= next.anywhere;
            own.at_text_end |= next.at_text_end;
        }
        all[index] = own;
    }
    all
}

struct Search<'a> {
    steps: &'a [Step],
    text: &'a [u8],
    group: usize,
    /// At zero, every attempt fails.
    work: usize,
}

/// The start and the end of the requested group so far.
type Part = (usize, usize);

impl Search<'_> {
    /// The end of the preferred match of the steps from `index` on, at the offset `at`.
    fn run(&mut self, mut index: usize, mut at: usize, mut part: Part) -> Option<(usize, Part)> {
        self.work = self.work.checked_sub(1)?;
        while let Some(step) = self.steps.get(index) {
            index += 1;
            match step {
                Step::Literal(text) => {
                    let found = self.text.get(at..at + text.len())?;
                    (found.first() == text.first() && (text.len() == 1 || found == text))
                        .then_some(())?;
                    at += text.len();
                }
                Step::Run(run) => {
                    let longest = run.length(&self.text[at..]);
                    self.work = self.work.saturating_sub(longest);
                    let spare = longest.checked_sub(run.least)?;
                    if spare > 0 && !run.is_final {
                        let length = |n| {
                            if run.greedy {
                                longest - n
                            } else {
                                run.least + n
                            }
                        };
                        return (0..=spare).find_map(|n| self.run(index, at + length(n), part));
                    }
                    at += longest;
                }
                Step::Fork(other) => match self.run(index, at, part) {
                    None if self.work > 0 => index = *other,
                    found => return found,
                },
                Step::Jump(target) => index = *target,
                Step::Open(group) if *group == self.group => part.0 = at,
                Step::Close(group) if *group == self.group => part.1 = at,
                Step::Start if at > 0 => return None,
                Step::End if at < self.text.len() => return None,
                Step::Boundary(wanted) if self.is_boundary(at) != *wanted => return None,
                Step::Look(look, after) => {
                    (at, part) = self.look(*look, index, at, part)?;
                    index = *after;
                }
                Step::Accept => break,
                _ => {}
            }
        }
        Some((at, part))
    }

    fn look(&mut self, look: Look, index: usize, at: usize, part: Part) -> Option<(usize, Part)> {
        let Look::Around { back, negated } = look else {
            return self.run(index, at, part);
        };
        let found = at
            .checked_sub(back)
            .and_then(|start| self.run(index, start, part));
        (self.work > 0 && found.is_none() == negated)
            .then(|| (at, found.map_or(part, |found| found.1)))
    }

    fn is_boundary(&self, at: usize) -> bool {
        let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
        self.text[..at].last().is_some_and(is_word) != self.text.get(at).is_some_and(is_word)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};

    use super::super::regex_syntax::{Engine, translate};
    use super::*;
    use crate::testing::random_text;

    fn random_pattern(random: &mut SmallRng, depth: usize) -> String {
        const ATOMS: &[&str] = &[
            "a", "b", "ab", "/", "é", ".", "[ab]", "[^a]", r"\d", r"\w", "(?i:A)",
        ];
        const REPEATS: &[&str] = &[
            "", "", "", "*", "+", "?", "*?", "+?", "??", "{2}", "{1,2}", "{2,}",
        ];
        let parts = (0..random.random_range(1..4)).map(|_| match random.random_range(0..10) {
            0 => ["^", "$", r"\b", r"\B"].choose(random).unwrap().to_string(),
            1 | 2 if depth > 0 => {
                let optional = ["", "", "?"].choose(random).unwrap();
                format!("({}){optional}", random_pattern(random, depth - 1))
            }
            3 if depth > 0 => {
                let [first, second] = [(); 2].map(|()| random_pattern(random, depth - 1));
                format!("(?:({first})|{second})")
            }
            _ => [ATOMS, REPEATS]
                .map(|it| *it.choose(random).unwrap())
                .concat(),
        });
        parts.collect()
    }

    #[test]
    fn agrees_with_the_regex_crate() {
        let mut random = SmallRng::seed_from_u64(1);
        let mut matches = 0;
        for _ in 0..400 {
            let pattern = translate(&random_pattern(&mut random, 2), Engine::Linear).unwrap();
            let Some(program) = Program::compile(&pattern.pattern) else {
                continue;
            };
            let regex = regex::Regex::new(&pattern.pattern).unwrap();
            for _ in 0..100 {
                let text = random_text(&mut random, &["a", "b", "ab", "/", "1", "A", "\n"], 8);
                let start = random.random_range(0..=text.len().min(1));
                let group = random.random_range(0..=pattern.groups + 1);
                let Ok(found) = program.find(&text, start, group) else {
                    continue;
                };
                let expected = regex.captures_at(&text, start).map(|captures| {
                    (
                        captures.get_match().range(),
                        captures.get(group).map(|it| it.range()),
                    )
                });
                assert_eq!(
                    found, expected,
                    "{regex} in {text:?} from {start}, group {group}"
                );
                matches += usize::from(found.is_some());
            }
        }
        assert!(matches > 5000, "{matches}");
    }

    #[test]
    fn look_around_agrees_with_the_backtracking_crate() {
        const LOOKS: &[&str] = &["(?=", "(?!", "(?<=", "(?<!", "(?>", "(?:"];
        let mut random = SmallRng::seed_from_u64(2);
        let mut matches = 0;
        for _ in 0..300 {
            let parts = (0..random.random_range(1..4)).map(|_| {
                let look = LOOKS.choose(&mut random).unwrap();
                format!("{look}{})", random_pattern(&mut random, 1))
            });
            let pattern = translate(&parts.collect::<String>(), Engine::Backtracking).unwrap();
            let Some(program) = Program::compile(&pattern.pattern) else {
                continue;
            };
            let regex = fancy_regex::Regex::new(&pattern.pattern).unwrap();
            for _ in 0..50 {
                let text = random_text(&mut random, &["a", "b", "ab", "/", "1", "A", "\n"], 8);
                let start = random.random_range(0..=text.len().min(2));
                let group = random.random_range(0..=pattern.groups + 1);
                let expected =
                    regex
                        .captures_from_pos(text.as_str(), start)
                        .unwrap()
                        .map(|captures| {
                            let range = |group| captures.get(group).map(|part| part.range());
                            (range(0).unwrap(), range(group))
                        });
                if let Ok(found) = program.find(&text, start, group) {
                    assert_eq!(
                        found, expected,
                        "{regex} in {text:?} from {start}, group {group}"
                    );
                    matches += usize::from(found.is_some());
                }
            }
        }
        assert!(matches > 1000, "{matches}");
    }

    #[test]
    fn gives_up_on_other_texts_and_on_much_backtracking() {
        let program = Program::compile("a*a*a*(b)").unwrap();
        assert_eq!(program.find("caab", 0, 1), Ok(Some((1..4, Some(3..4)))));
        for text in [
            "éab".to_owned(),
            "a".repeat(100),
            "b".repeat(TEXT_BYTES + 1),
        ] {
            assert_eq!(program.find(&text, 0, 1), Err(GaveUp));
        }
    }
}
