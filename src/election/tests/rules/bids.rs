//! Tests for suitability bids.

use super::*;

#[test]
fn bid_rank_determines_acquisition_time() {
    let mut test = Test::with_step(ms(150));
    test.candidate(|candidate| candidate.suitability = Suitability::Value(7));
    test.listed(released(3));
    let bid = test.take_write();
    assert_eq!(
        (bid.purpose, bid.record.bids.to_string()),
        (Purpose::Bid, format!("4 7@{ME}"))
    );
    test.ok(&bid, "11");
    let higher = Record {
        version: "12".into(),
        bids: format!("4 7@{ME} 9@db-1/db/u-1/x")
            .parse()
            .expect("infallible"),
        ..released(3)
    };
    test.changed(bid.record.clone());
    test.feed(Input::Observed(Lease::Present(higher), ObservedBy::Listed));
    test.advance_to(1000 * S + ms(299));
    assert_eq!(test.writes, [], "second");
    test.advance_to(1000 * S + ms(300));
    assert_eq!(
        test.take_write().purpose,
        Purpose::Acquire,
        "the highest bidder did not acquire the Lease"
    );
}

#[test]
fn candidate_does_not_write_equal_bid() {
    let mut test = Test::with_step(ms(150));
    test.candidate(|candidate| candidate.suitability = Suitability::Value(7));
    test.listed(Record {
        bids: "4 7@db-1/db/u-1/x".parse().expect("infallible"),
        ..released(3)
    });
    test.advance_to(1000 * S + ms(299));
    assert_eq!(test.writes, []);
}
