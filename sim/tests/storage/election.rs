//! The stored state of elections: what the disk has acknowledged survives any crash, and nothing
//! else is taken for it.

use quipu_storage::disk::Disk;
use quipu_storage::ops::BothSlotsDamaged;

use super::*;

fn keep(state: u64) -> StoreOp {
    StoreOp::Election { state: Bytes::copy_from_slice(&state.to_be_bytes()) }
}

fn found(recovered: &Recovered) -> Result<u64, BothSlotsDamaged> {
    let state = |bytes: &Bytes| u64::from_be_bytes(bytes[..].try_into().expect("eight bytes"));
    recovered.election.clone().map(|kept| kept.as_ref().map_or(0, state))
}

#[test]
fn election_state_survives_a_power_loss() {
    for seed in 0..400 {
        let (disk, mut rng) = (SimDisk::new(seed), Rng::new(seed));
        let mut answered = 0;
        for _ in 0..6 {
            disk.crash_after(rng.below(12));
            let Ok((mut store, recovered)) = try_open(&disk, |o| o.synced = seed % 3 > 0) else {
                disk.lose_power();
                disk.restart();
                continue;
            };
            let last = found(&recovered).expect("a crash is no damage");
            assert!(
                [answered, answered + 1].contains(&last),
                "seed {seed}: {last} found, {answered} answered"
            );
            answered = last;
            for _ in 0..rng.below(5) {
                if store.run(&mut vec![(WriteSequence(1), keep(answered + 1))]).is_err() {
                    break;
                }
                answered += 1;
            }
            drop(store);
            if rng.percent(50) {
                disk.lose_power()
            }
            disk.restart();
        }
    }
}

#[test]
fn recovered_election_state_is_synced() {
    for seed in 0..50 {
        let disk = SimDisk::new(seed);
        let mut store = filled(&disk, 1);
        run(&mut store, vec![keep(1)]);
        disk.crash_after(seed % 2);
        assert!(store.run(&mut vec![(WriteSequence(9), keep(2))]).is_err());
        drop(store);
        disk.restart();
        let told = found(&open(&disk).1).expect("a kill is no damage");
        disk.lose_power();
        disk.restart();
        assert_eq!(found(&open(&disk).1), Ok(told), "seed {seed}: it has spoken by that");
    }
}

#[test]
fn power_loss_during_recovery_keeps_unsynced_election_state() {
    // A state that is long enough for a write of it to be torn.
    let keep = |state: u8| StoreOp::Election { state: vec![state; 3_000].into() };
    let found =
        |recovered: &Recovered| recovered.election.clone().map(|kept| kept.map(|state| state[0]));
    for seed in 0..200 {
        let disk = SimDisk::new(seed);
        let mut store = filled(&disk, 1);
        run(&mut store, vec![keep(1)]);
        run(&mut store, vec![keep(2)]);
        disk.crash_after(1);
        assert!(store.run(&mut vec![(WriteSequence(9), keep(3))]).is_err());
        drop(store);
        disk.restart();
        // The start syncs once, and then stops in the middle of a write or a sync.
        disk.crash_after(1 + seed % 3);
        let _ = try_open(&disk, |_| ());
        disk.calm();
        disk.lose_power();
        disk.restart();
        assert!(matches!(found(&open(&disk).1), Ok(Some(2 | 3))), "seed {seed}: neither is there");
    }
}

#[test]
fn node_can_vote_on_a_full_disk() {
    let disk = SimDisk::new(1);
    let mut store = filled(&disk, 3);
    disk.set_room(Some(disk.used()));
    run(&mut store, vec![keep(1)]);
    run(&mut store, vec![keep(2)]);
    drop(store);
    disk.lose_power();
    disk.restart();
    assert_eq!(found(&open(&disk).1), Ok(2));
}

#[test]
fn older_directory_gets_an_election_state_file() {
    let disk = SimDisk::new(1);
    drop(filled(&disk, 1));
    disk.remove(ELECTION).unwrap();
    disk.sync(&[], &[""]).unwrap();
    let (mut store, recovered) = open(&disk);
    assert_eq!(found(&recovered), Ok(0));
    run(&mut store, vec![keep(1)]);
    drop(store);
    disk.lose_power();
    disk.restart();
    assert_eq!(found(&open(&disk).1), Ok(1));
}

#[test]
fn damaged_election_state_is_restored_from_its_copy() {
    let disk = SimDisk::new(1);
    let mut store = filled(&disk, 1);
    run(&mut store, vec![keep(1)]);
    run(&mut store, vec![keep(2)]);
    drop(store);
    disk.restart();
    disk.flip(ELECTION, 30, 1);
    assert_eq!(found(&open(&disk).1), Ok(1), "the first place has the second state");
    // The start has written the damaged place again.
    disk.restart();
    disk.flip(ELECTION, 30, 1);
    disk.flip(ELECTION, 4096 + 30, 1);
    let why = found(&open(&disk).1).unwrap_err();
    assert!(why.to_string().contains("quorum-state is damaged in both"), "{why}");
}
