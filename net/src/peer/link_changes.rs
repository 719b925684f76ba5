//! Starting and ending links: when addresses or the identity of this broker change, and when
//! another broker connects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quipu_protocol::ids::BrokerId;
use quipu_step::peer::handshake::{self, Hello};
use quipu_step::peer::message::Channel;
use quipu_step::peer::refusal::Refusal;
use quipu_transport::rt::Notify;

use crate::peer::dialer;
use crate::peer::link::Link;
use crate::peer::queue::Queue;
use crate::peer::shared::{InboundConnection, InboundEntry, PeerTable, Shared};

/// Up to so many other brokers, all links connect at once. A link that is up shows at once when the
/// other broker dies.
const ALWAYS_LINKED: usize = 16;

/// See [`crate::peer::Peers::set_addresses`].
pub(super) fn set_addresses(shared: &Arc<Shared>, mut addresses: BTreeMap<BrokerId, String>) {
    let mut table = shared.table();
    addresses.remove(&table.me.id);
    let PeerTable { links, guests, inbound, .. } = &mut *table;
    guests.retain(|guest| !addresses.contains_key(guest));

    let stays = |id: &BrokerId| addresses.contains_key(id) || guests.contains(id);
    links.extract_if(.., |to, _| !stays(to)).for_each(|(_, link)| link.end.notify_one());
    inbound
        .extract_if(.., |(from, _), _| !stays(from))
        .for_each(|(_, entry)| entry.end.notify_one());

    for (to, address) in addresses {
        let is_same = table.links.get(&to).is_some_and(|link| link.address == address);
        if !is_same {
            start_link(shared, &mut table, to, address);
        }
    }
    need_standing_links(&table);
}

/// Connects the links that must be up without messages. Voters are linked with all brokers: one that
/// was away may know no address of a new voter, and a voter with an empty disk must learn that its
/// cluster exists.
pub(super) fn need_standing_links(table: &PeerTable) {
    let links_all = table.links.len() <= ALWAYS_LINKED || table.voters.contains_key(&table.me.id);
    let standing = table.links.iter().filter(|(to, _)| links_all || table.voters.contains_key(to));
    standing.for_each(|(_, link)| link.need());
}

/// Reconnects all links, because this broker's handshake has changed and other brokers may
/// answer it differently.
pub(super) fn restart_links(shared: &Arc<Shared>, table: &mut PeerTable) {
    for entry in std::mem::take(&mut table.inbound).into_values() {
        entry.end.notify_one();
    }

    for guest in table.guests.clone() {
        table.forget_guest(guest);
    }

    let all: Vec<(BrokerId, String)> =
        table.links.iter().map(|(to, link)| (*to, link.address.clone())).collect();
    for (to, address) in all {
        start_link(shared, table, to, address);
    }
}

/// Starts a link, and ends the one that it replaces, if any.
fn start_link(shared: &Arc<Shared>, table: &mut PeerTable, to: BrokerId, address: String) {
    let old = table.links.get(&to).inspect(|old| old.end.notify_one());
    let queue = |channel| match old {
        Some(old) => old.channel(channel).take_queue(),
        None => Queue::new(shared.limits.bounds()),
    };

    let link = Arc::new(Link::new(to, address, queue));
    if old.is_some_and(|old| old.is_needed()) || table.guests.contains(&to) {
        link.need();
    }

    table.links.insert(to, Arc::clone(&link));
    shared.spawner.spawn(dialer::maintain(Arc::clone(shared), link));
}

/// Accepts the connection of a broker that has sent its handshake, in place of its older
/// connection.
///
/// # Errors
/// Returns the reason for a refusal: see [`handshake::validate_hello`].
pub(super) fn admit(shared: &Arc<Shared>, hello: &Hello) -> Result<InboundConnection, Refusal> {
    let mut table = shared.table();
    let expected: BTreeSet<BrokerId> = table.links.keys().copied().collect();
    handshake::validate_hello(hello, &table.me, &expected)?;
    handshake::recent_enough(hello.from, hello.protocol, table.oldest_protocol)?;
    check_only_process(&table, hello)?;
    admit_guest(shared, &mut table, hello)?;

    let from = hello.from;
    let end = Arc::new(Notify::new());
    let incarnation = hello.incarnation;
    let mut entry = InboundEntry { end: Arc::clone(&end), incarnation, replaced: None };
    let mut is_doubled = false;
    if let Some(older) = table.inbound.remove(&(from, hello.channel)) {
        older.end.notify_one();
        let is_same = older.incarnation == incarnation;
        entry.replaced = if is_same { older.replaced } else { Some(older.incarnation) };
        is_doubled = !is_same && older.replaced == Some(incarnation);
    }
    table.inbound.insert((from, hello.channel), entry);

    // No message of another run may follow this handshake.
    let both = (from, Channel::Control)..=(from, Channel::Records);
    let others = table.inbound.range(both).filter(|(_, entry)| entry.incarnation != incarnation);
    others.for_each(|(_, entry)| entry.end.notify_one());

    let identity = hello.speaker();
    Ok(InboundConnection {
        shared: Arc::clone(shared),
        from,
        channel: hello.channel,
        identity,
        end,
        is_doubled,
    })
}

/// Keeps a second process with a broker's id from displacing the one that answers at its address.
fn check_only_process(table: &PeerTable, hello: &Hello) -> Result<(), Refusal> {
    let from = hello.from;
    let Some(link) = table.links.get(&from) else { return Ok(()) };

    let answering = link.channel(Channel::Control).answered_by();
    let connected = table.inbound.get(&(from, Channel::Control)).map(|entry| entry.incarnation);

    if answering == connected && answering.is_some_and(|run| run != hello.incarnation) {
        return Err(Refusal::RunsElsewhere { from, address: link.address.clone() });
    }
    Ok(())
}

/// Opens a link to a broker without a known address, at the address in its handshake. The link
/// lasts until an address is known or the broker's connection ends.
fn admit_guest(shared: &Arc<Shared>, table: &mut PeerTable, hello: &Hello) -> Result<(), Refusal> {
    let from = hello.from;
    let is_known = table.links.contains_key(&from) && !table.guests.contains(&from);
    let Some(address) = hello.address.as_ref().filter(|_| !is_known) else { return Ok(()) };
    if table.links.get(&from).is_some_and(|link| link.address == *address) {
        return Ok(());
    }

    if table.guests.len() >= shared.limits.guests && !table.guests.contains(&from) {
        return Err(Refusal::TooManyGuests { id: table.me.id, from, limit: shared.limits.guests });
    }

    table.guests.insert(from);
    start_link(shared, table, from, address.clone());
    Ok(())
}
