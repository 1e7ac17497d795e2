//! The messages of a heartbeat as bytes. A frame is a length of two bytes, a body of that length, and the HMAC-SHA256 of
//! the body. The first byte of the body is its kind, and all numbers are big-endian.
//!
//! A later version may add kinds, and fields at the end of a body. Both are skipped.

use std::time::Duration;

use bellwether_election::{Fitness, HeartbeatKey, Offer, Ping, StandbyMessage};
use bellwether_types::ids::{DeputyId, Identity, MachineId, Revision};
use bellwether_types::timings::LEASE_TTL_MAX;
use bytes::{Buf as _, BufMut as _};
use ring::hmac;

const LENGTH_BYTES: usize = 2;
const TAG_BYTES: usize = 32;
/// An offer with the longest identity needs less than 300 bytes. The first two bytes of HTTP or TLS are a larger number.
const BODY_BYTES_MAX: usize = 512;
/// A buffer of this size always holds a whole frame.
pub(super) const FRAME_BYTES_MAX: usize = LENGTH_BYTES + BODY_BYTES_MAX + TAG_BYTES;

/// The kinds differ between the directions, so a message that is sent back to its sender means nothing.
const OFFER: u8 = 1;
const PING: u8 = 2;
const PROMISE: u8 = 3;
const RECEIPT: u8 = 4;
/// The optional last byte of a ping or a promise. A deputy that does not know it leaves it out of its promise.
const DISMISSES: u8 = 1;

/// A message of either side.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Message {
    Leader(Ping),
    Standby(StandbyMessage),
    /// The leader has read an offer. It promises nothing, so the core does not see it.
    Receipt {
        /// The process is a standby by now, and its work has ended.
        is_idle: bool,
    },
}

/// The bytes are not from a holder of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Invalid;

/// What the first bytes of a buffer are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decoded {
    Incomplete,
    /// A frame of so many bytes. `None`: it is of a later version.
    Frame(usize, Option<Message>),
}

/// Writes and reads frames with one key.
#[derive(Clone)]
pub(super) struct Codec(hmac::Key);

impl Codec {
    pub(super) fn new(key: HeartbeatKey) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, &key.0))
    }

    pub(super) fn encode(&self, message: &Message) -> Vec<u8> {
        let mut body = Vec::new();
        match message {
            Message::Leader(ping) => {
                put_ping(&mut body, PING, ping);
                body.extend(ping.dismisses.then_some(DISMISSES));
            }
            Message::Receipt { is_idle } => body.extend([RECEIPT, u8::from(*is_idle)]),
            Message::Standby(StandbyMessage::Promise { ping, fitness }) => {
                put_ping(&mut body, PROMISE, ping);
                body.put_u8(byte_of(*fitness));
                body.extend(ping.dismisses.then_some(DISMISSES));
            }
            Message::Standby(StandbyMessage::Offer(Offer { token, identity, machine, fitness })) => {
                body.put_u8(OFFER);
                body.put_i64(token.0);
                body.put_u64(machine.0);
                body.put_u8(byte_of(*fitness));
                body.put_u8(u8::try_from(identity.as_str().len()).expect("--identity is no longer than a host name"));
                body.put_slice(identity.as_str().as_bytes());
            }
        }
        self.frame(&body)
    }

    fn frame(&self, body: &[u8]) -> Vec<u8> {
        let length = u16::try_from(body.len()).expect("a body is short");
        [&length.to_be_bytes()[..], body, hmac::sign(&self.0, body).as_ref()].concat()
    }

    /// Nothing but the length is read before the signature is checked.
    pub(super) fn decode(&self, bytes: &[u8]) -> Result<Decoded, Invalid> {
        let Some((length, rest)) = bytes.split_first_chunk() else { return Ok(Decoded::Incomplete) };
        let length = usize::from(u16::from_be_bytes(*length));
        if length > BODY_BYTES_MAX {
            return Err(Invalid);
        }
        let Some((body, tag)) = rest.get(..length + TAG_BYTES).map(|frame| frame.split_at(length)) else {
            return Ok(Decoded::Incomplete);
        };
        hmac::verify(&self.0, body, tag).map_err(|_unspecified| Invalid)?;
        let (&kind, fields) = body.split_first().ok_or(Invalid)?;
        let message = [OFFER, PING, PROMISE, RECEIPT].contains(&kind).then(|| parse(kind, fields).ok_or(Invalid));
        Ok(Decoded::Frame(LENGTH_BYTES + length + TAG_BYTES, message.transpose()?))
    }
}

const fn byte_of(fitness: Fitness) -> u8 {
    match fitness {
        Fitness::WithoutStore => 0,
        Fitness::Fit => 1,
        Fitness::EndsSoon => 2,
        Fitness::Stops => 3,
    }
}

/// A later version may have more reasons to prefer another standby.
const fn fitness_of(byte: u8) -> Fitness {
    match byte {
        0 => Fitness::WithoutStore,
        1 => Fitness::Fit,
        3 => Fitness::Stops,
        _ => Fitness::EndsSoon,
    }
}

fn put_ping(body: &mut Vec<u8>, kind: u8, ping: &Ping) {
    body.put_u8(kind);
    body.put_u64(ping.deputy.0);
    body.put_u64(ping.number);
    body.put_u64(u64::try_from(ping.promise.as_nanos()).expect("a failover time is shorter than a lease"));
}

fn parse(kind: u8, mut fields: &[u8]) -> Option<Message> {
    if kind == RECEIPT {
        return Some(Message::Receipt { is_idle: fields.first() == Some(&1) });
    }
    if kind == OFFER {
        let (token, machine) = (Revision(fields.try_get_i64().ok()?), MachineId(fields.try_get_u64().ok()?));
        let (fitness, length) = (fitness_of(fields.try_get_u8().ok()?), fields.try_get_u8().ok()?);
        let identity = Identity::new(str::from_utf8(fields.get(..usize::from(length))?).ok()?);
        return Some(Message::Standby(StandbyMessage::Offer(Offer { token, identity, machine, fitness })));
    }
    let (deputy, number) = (DeputyId(fields.try_get_u64().ok()?), fields.try_get_u64().ok()?);
    let promise = Some(Duration::from_nanos(fields.try_get_u64().ok()?)).filter(|promise| *promise <= LEASE_TTL_MAX)?;
    let ping = |rest: &[u8]| Ping { deputy, number, promise, dismisses: rest.first() == Some(&DISMISSES) };
    if kind == PING {
        return Some(Message::Leader(ping(fields)));
    }
    let fitness = fitness_of(fields.try_get_u8().ok()?);
    Some(Message::Standby(StandbyMessage::Promise { ping: ping(fields), fitness }))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn codec() -> Codec {
        Codec::new(HeartbeatKey([7; 16]))
    }

    fn any_message() -> impl Strategy<Value = Message> {
        let ping = (any::<u64>(), any::<u64>(), 0..=3_600_000_000_000_u64).prop_map(|(id, number, nanos)| Ping {
            deputy: DeputyId(id),
            number,
            promise: Duration::from_nanos(nanos),
            dismisses: nanos % 2 == 0,
        });
        let offer = ((any::<i64>(), any::<u64>(), (0..4_u8).prop_map(fitness_of)), vec(any::<char>(), 0..60)).prop_map(
            |((token, machine, fitness), name)| {
                let identity = Identity::new(&String::from_iter(name));
                StandbyMessage::Offer(Offer { token: Revision(token), identity, machine: MachineId(machine), fitness })
            },
        );
        let promise = (ping.clone(), (0..4_u8).prop_map(fitness_of))
            .prop_map(|(ping, fitness)| StandbyMessage::Promise { ping, fitness });
        prop_oneof![
            ping.prop_map(Message::Leader),
            offer.prop_map(Message::Standby),
            promise.prop_map(Message::Standby),
            any::<bool>().prop_map(|is_idle| Message::Receipt { is_idle })
        ]
    }

    /// Old and new sidecars share an election. The signature was computed with another program.
    #[test]
    fn the_bytes_of_a_ping_stay_the_same() {
        let ping = Ping { deputy: DeputyId(0xab), number: 2, promise: Duration::from_secs(3), dismisses: false };
        let hex: Vec<String> =
            codec().encode(&Message::Leader(ping)).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            hex.concat(),
            [
                "0019",
                "0200000000000000ab000000000000000200000000b2d05e00",
                "1cf1d66705443cb4ea4c9c500da3b98273c661685a9a10227fb7fae073a4cb9b"
            ]
            .concat()
        );
    }

    #[test]
    fn later_kinds_and_fields_are_skipped() {
        assert_eq!(codec().decode(&codec().frame(&[9, 1, 2])), Ok(Decoded::Frame(37, None)));
        let ping = Ping { deputy: DeputyId(1), number: 1, promise: Duration::from_secs(3), dismisses: false };
        let mut body = Vec::new();
        put_ping(&mut body, PING, &ping);
        body.put_u64(5);
        assert_eq!(codec().decode(&codec().frame(&body)), Ok(Decoded::Frame(67, Some(Message::Leader(ping)))));
    }

    #[test]
    fn other_protocols_are_refused_after_two_bytes() {
        for start in [&b"GE"[..], b"PR", b"\x16\x03"] {
            assert_eq!(codec().decode(start), Err(Invalid));
        }
    }

    proptest! {
        #[test]
        fn a_message_is_read_back_whole_or_not_at_all(message in any_message(), more in vec(any::<u8>(), 0..9)) {
            let frame = codec().encode(&message);
            for part in 0..frame.len() {
                prop_assert_eq!(codec().decode(&frame[..part]), Ok(Decoded::Incomplete));
            }
            let whole = Decoded::Frame(frame.len(), Some(message));
            prop_assert_eq!(Codec::new(HeartbeatKey([8; 16])).decode(&frame), Err(Invalid));
            prop_assert_eq!(codec().decode(&[frame, more].concat()), Ok(whole));
        }

        #[test]
        fn no_changed_frame_is_read(message in any_message(), place in any::<prop::sample::Index>(), change in 1..=255_u8) {
            let mut frame = codec().encode(&message);
            *place.get_mut(&mut frame) ^= change;
            frame.resize(FRAME_BYTES_MAX, 0);
            prop_assert_eq!(codec().decode(&frame), Err(Invalid));
        }

        #[test]
        fn a_full_buffer_of_any_bytes_is_refused(first in 0..4_u8, rest in vec(any::<u8>(), FRAME_BYTES_MAX - 1)) {
            prop_assert_eq!(codec().decode(&[&[first][..], &rest].concat()), Err(Invalid));
        }

        /// Whoever can read the lock has the key.
        #[test]
        fn any_signed_body_is_refused_or_can_be_written_again(kind in 0..6_u8, fields in vec(prop_oneof![Just(0), any::<u8>()], 0..64)) {
            let frame = codec().frame(&[&[kind][..], &fields].concat());
            if let Ok(Decoded::Frame(_, Some(message))) = codec().decode(&frame) {
                let again = codec().encode(&message);
                prop_assert_eq!(codec().decode(&again), Ok(Decoded::Frame(again.len(), Some(message))));
            }
        }
    }
}
