//! Parses and ranks the bids that candidates write to a Lease that has no leader.
//!
//! A candidate bids only if it exceeds all existing bids. This keeps the number of writes low and the list in ascending
//! order.
//!
//! The highest suitability wins, and a healthy member wins a tie. A member that stepped down for its health ranks below
//! all other positive bids, but wins again if no other member acquires the Lease.

use std::cmp::Reverse;
use std::fmt;
use std::str::FromStr;

use super::HolderIdentity;

/// The maximum number of bids that are read from a Lease. Further bids are ignored.
///
/// Each higher bid delays a candidate by 150 ms, so forged bids can delay an election by at most 5 s.
const MAX_BIDS: usize = 32;

/// The health of a bidder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Standing {
    /// The last health check passed.
    Healthy,
    /// The last health check failed, or no check has a result.
    Unready,
    /// The member stepped down for its health in this term, and has not recovered.
    SteppedDown(u64),
}

/// The bid of one candidate: `12`, `12:unready` or `12:stepped-down-6`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Bid {
    /// The result of the `suitability` hook.
    pub suitability: u64,
    /// The candidate's health.
    pub standing: Standing,
}

impl Bid {
    /// Returns the sort key. The highest key wins.
    fn key(self) -> impl Ord {
        // Members that have stepped down take turns, because a follower may be unable to recover under a broken leader.
        let stepped_down_in = match self.standing {
            Standing::SteppedDown(term) => Some(term),
            Standing::Healthy | Standing::Unready => None,
        };
        (
            self.suitability > 0,
            Reverse(stepped_down_in),
            self.suitability,
            self.standing == Standing::Healthy,
        )
    }

    fn parse(text: &str) -> Option<Bid> {
        let (number, standing) = match text.split_once(':') {
            None => (text, Standing::Healthy),
            Some((number, "unready")) => (number, Standing::Unready),
            Some((number, suffix)) => {
                let term = suffix.strip_prefix("stepped-down-")?.parse().ok()?;
                (number, Standing::SteppedDown(term))
            }
        };
        Some(Bid {
            suitability: number.parse().ok()?,
            standing,
        })
    }
}

impl fmt::Display for Bid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.suitability;
        match self.standing {
            Standing::Healthy => write!(f, "{value}"),
            Standing::Unready => write!(f, "{value}:unready"),
            Standing::SteppedDown(term) => write!(f, "{value}:stepped-down-{term}"),
        }
    }
}

/// Bids for one term: `7 12@db-0/db/u-1/x 40:unready@db-2/db/u-3/z`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Bids {
    /// The term that the bids are for.
    pub term: u64,
    /// The bid and identity of each bidder.
    pub bids: Vec<(Bid, String)>,
}

impl Bids {
    /// Returns the number of other candidates that rank ahead of this bid in `term`.
    pub fn rank(&self, term: u64, bid: Bid, identity: &str) -> u32 {
        let before =
            |(value, bidder): &&(Bid, String)| value.key() >= bid.key() && bidder != identity;
        let count = self.for_term(term).iter().filter(before).count();
        u32::try_from(count).unwrap_or(u32::MAX)
    }

    /// Returns the bids with this bid added, or `None` if an equal or higher bid exists.
    pub fn raised(&self, term: u64, bid: Bid, identity: &str) -> Option<Bids> {
        let bids = self.for_term(term);
        if bids.iter().any(|(value, _)| value.key() >= bid.key()) {
            return None;
        }
        let mut bids = bids.to_vec();
        bids.retain(|(_, bidder)| bidder != identity);
        bids.push((bid, identity.to_owned()));
        Some(Bids { term, bids })
    }

    fn for_term(&self, term: u64) -> &[(Bid, String)] {
        if self.term == term { &self.bids } else { &[] }
    }
}

impl fmt::Display for Bids {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.term)?;
        for (value, bidder) in &self.bids {
            write!(f, " {value}@{bidder}")?;
        }
        Ok(())
    }
}

/// Ignores invalid bids, so that untrusted input cannot block an election.
impl FromStr for Bids {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<Bids, Self::Err> {
        let mut words = text.split_whitespace();
        let term = words.next().and_then(|word| word.parse().ok());
        let bid = |word: &str| {
            let (value, bidder) = word.split_once('@')?;
            HolderIdentity::parse(bidder)?;
            Some((Bid::parse(value)?, bidder.to_owned()))
        };
        let Some(term) = term else {
            return Ok(Bids::default());
        };
        let mut bids: Vec<(Bid, String)> = Vec::new();
        for (value, bidder) in words.filter_map(bid).take(MAX_BIDS) {
            // Allow one bid for each candidate.
            if bids.iter().all(|(_, other)| *other != bidder) {
                bids.push((value, bidder));
            }
        }
        Ok(Bids { term, bids })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "a/c/u/n";
    const B: &str = "b/c/u/n";
    const C: &str = "c/c/u/n";
    const D: &str = "d/c/u/n";

    /// Expands the shorthand `12@a` to a bid from Pod `a`.
    fn expand(text: &str) -> String {
        let words = text.split(' ').map(|word| match word.split_once('@') {
            Some((value, pod @ ("a" | "b" | "c"))) => format!("{value}@{pod}/c/u/n"),
            _ => word.to_owned(),
        });
        words.collect::<Vec<_>>().join(" ")
    }

    fn bids(text: &str) -> Bids {
        expand(text).parse().expect("infallible")
    }

    fn healthy(suitability: u64) -> Bid {
        Bid {
            suitability,
            standing: Standing::Healthy,
        }
    }

    #[test]
    fn data_outranks_health_and_health_breaks_ties() {
        let ascending = [
            "0:stepped-down-4",
            "0:unready",
            "0",
            "9:stepped-down-6",
            "8:stepped-down-5",
            "1:unready",
            "1",
            "2:unready",
        ];
        let keys = ascending.map(|text| Bid::parse(text).expect("a bid").key());
        assert!(keys.is_sorted_by(|lower, higher| lower < higher));
    }

    #[test]
    fn bids_round_trip_and_skip_invalid_entries() {
        for text in ["7", "7 12@a 40@b", "7 9:stepped-down-6@a 4:unready@b"] {
            assert_eq!(bids(text).to_string(), expand(text));
        }
        assert_eq!(bids("nonsense 1@a"), Bids::default());
        assert_eq!(bids("7 x 12@a @ 99999999999999999999@c"), bids("7 12@a"));
        assert_eq!(
            bids("7 12@a 9@$(id)/c/u/n 40@a"),
            bids("7 12@a"),
            "one bid for each candidate"
        );
    }

    #[test]
    fn limits_number_of_parsed_bids() {
        let many: Vec<String> = (0..1000).map(|pod| format!("9@p{pod}/c/u/n")).collect();
        let rank = bids(&format!("7 {}", many.join(" "))).rank(7, healthy(1), A);
        assert_eq!(rank as usize, MAX_BIDS);
    }

    #[test]
    fn bids_only_above_existing_bids() {
        assert_eq!(bids("").raised(7, healthy(0), A), Some(bids("7 0@a")));
        assert_eq!(bids("7 12@a").raised(7, healthy(12), B), None);
        assert_eq!(
            bids("7 12@a").raised(7, healthy(13), B),
            Some(bids("7 12@a 13@b"))
        );
        assert_eq!(
            bids("7 12@a").raised(7, healthy(13), A),
            Some(bids("7 13@a"))
        );
        assert_eq!(bids("6 99@a").raised(7, healthy(1), B), Some(bids("7 1@b")));
    }

    #[test]
    fn rank_counts_equal_and_higher_bids() {
        let bids = bids("7 12@a 40@b");
        let rank = |suitability, bidder| bids.rank(7, healthy(suitability), bidder);
        assert_eq!(
            [rank(40, B), rank(12, A), rank(12, C), rank(0, D)],
            [0, 1, 2, 2]
        );
        assert_eq!(bids.rank(8, healthy(0), D), 0);
    }
}
