//! Followers that lag together, and one that lags alone.

use super::rules::Leads;
use crate::replica::overload::FollowerLags;

/// Returns a leader whose followers 2 and 3 have stored so many of 100 records, 20 s after they
/// were appended.
fn lagging(isr: &[i32], stored: [i64; 2]) -> Leads {
    let mut leads = Leads::new(&[], isr);
    leads.fetch(2, 5, (-1, 0), 0);
    leads.fetch(3, 5, (-1, 0), 0);
    leads.append(100);
    leads.wait(20);

    leads.fetch(2, 5, (5, stored[0]), stored[0]);
    leads.fetch(3, 5, (5, stored[1]), stored[1]);
    leads
}

/// Checks a partition. Returns whether its producers are slowed down, and the seconds that a
/// follower may lag beyond the limit.
fn check(lags: &mut FollowerLags, leads: &Leads) -> (bool, u64) {
    let context = leads.context();
    lags.note(leads.now, &leads.leading, &leads.kept.log);

    let allowance = lags.allowance(leads.now, &leads.leading, context.lag_max);
    (lags.is_overloaded(leads.now, &leads.leading, &context), allowance.as_secs())
}

fn verdict(leads: &Leads) -> (bool, u64) {
    check(&mut FollowerLags::default(), leads)
}

#[test]
fn shared_lag_slows_producers_and_is_not_held_against_followers() {
    assert_eq!(verdict(&lagging(&[1, 2, 3], [50, 60])), (true, 40));
}

#[test]
fn follower_that_is_slower_than_its_peer_gets_no_allowance() {
    assert_eq!(verdict(&lagging(&[1, 2, 3], [50, 100])), (false, 0));
}

#[test]
fn lags_in_different_partitions_are_shared_until_they_are_over() {
    let mut lags = FollowerLags::default();
    let mut second = lagging(&[1, 2, 3], [100, 50]);

    check(&mut lags, &lagging(&[1, 2, 3], [50, 100]));
    assert_eq!(check(&mut lags, &second), (true, 40));

    second.wait(2);
    assert_eq!(check(&mut lags, &second), (false, 0));
}

#[test]
fn single_follower_shares_its_lag_with_nobody() {
    assert_eq!(verdict(&lagging(&[1, 2], [50, 60])), (false, 0));
}

#[test]
fn followers_that_store_nothing_more_are_not_overloaded() {
    let mut leads = lagging(&[1, 2, 3], [50, 60]);

    leads.wait(8);
    assert_eq!(verdict(&leads), (false, 56));
    leads.wait(23);
    assert_eq!(verdict(&leads), (false, 0));
}

#[test]
fn producers_do_not_wait_for_a_high_watermark_that_cannot_move() {
    let mut leads = lagging(&[1, 2, 3], [50, 60]);
    leads.min_isr = 4;

    assert!(!verdict(&leads).0);
}
