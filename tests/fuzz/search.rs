//! Owns the search for input that breaks something: kept inputs, changed by chance, with parts of each other and with the words of
//! `tests/fuzz/words` in them. Never says what must hold.

use std::panic::catch_unwind;
use std::path::Path;
use std::time::Duration;

use fastrand::Rng;

use super::{TARGETS, Target, corpus, spent};

/// Bytes of one input.
const LONGEST: usize = 4096;
/// Inputs that others are made from.
const POOL: usize = 3000;

struct Search {
    chance: Rng,
    pool: Vec<Vec<u8>>,
    /// What means something, and would be long in coming by single bytes.
    words: Vec<Vec<u8>>,
}

impl Search {
    fn of(target: &Target) -> Search {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/words");
        let words = folder.join(target.name).with_extension("txt");
        let words = std::fs::read_to_string(words).unwrap_or_default();
        Search {
            chance: Rng::new(),
            pool: corpus::read(target.kept),
            words: corpus::read(&words),
        }
    }

    fn next(&mut self) -> Vec<u8> {
        let mut input = self.one();
        for _ in 0..self.chance.usize(1..6) {
            self.change(&mut input);
        }
        input.truncate(LONGEST);
        input
    }

    fn one(&mut self) -> Vec<u8> {
        let one = self.chance.choice(&self.pool);
        one.cloned().unwrap_or_default()
    }

    fn change(&mut self, input: &mut Vec<u8>) {
        let at = self.chance.usize(..=input.len());
        let end = (at + self.chance.usize(..40)).min(input.len());
        let what = match self.chance.u8(..7) {
            0 => vec![self.chance.u8(..)],
            1 => self.one().into_iter().skip(at).take(60).collect(),
            2 => input[at..end].to_vec(),
            3 | 4 => {
                let word = self.chance.choice(&self.words);
                word.cloned().unwrap_or_default()
            }
            5 => {
                input.drain(at..end);
                return;
            }
            _ => {
                if let Some(byte) = input.get_mut(at) {
                    *byte ^= 1 << self.chance.u8(..8);
                }
                return;
            }
        };
        input.splice(at..at, what);
    }
}

/// `KUBESUP_FUZZ` has the target and how many seconds of a processor: a busy machine searches as far as any.
#[test]
#[ignore = "`make fuzz` begins it, and says how long"]
fn nothing_is_found() {
    let wanted = std::env::var_os("KUBESUP_FUZZ").unwrap_or_default();
    let wanted = wanted.to_str().and_then(|wanted| wanted.split_once(' '));
    let (name, seconds) = wanted.expect("KUBESUP_FUZZ='TARGET SECONDS'");
    let target = TARGETS.iter().find(|target| target.name == name);
    let target = target.expect("a target of this name");
    let time = Duration::from_secs(seconds.parse().expect("a number"));
    let mut search = Search::of(target);
    let until = spent() + time;
    while spent() < until {
        let input = search.next();
        let held = catch_unwind(|| target.hold(&input));
        assert!(
            held.is_ok(),
            "found, as a line for tests/fuzz/corpus/{name}.txt:\n{}",
            corpus::line(&input)
        );
        if search.pool.len() < POOL && search.chance.u8(..20) == 0 {
            search.pool.push(input);
        }
    }
}
