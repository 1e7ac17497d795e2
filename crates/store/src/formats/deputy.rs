//! The fields `peer` and `deputy`, which a term in a record and a leader's key in etcd share. Numbers are in
//! hexadecimal, because not every JSON parser can read one of 64 bits.

use std::ops::Not;

use bellwether_election::{HeartbeatKey, NamedDeputy, Peer};
use bellwether_types::ids::{DeputyId, Identity, MachineId, shortened};
use serde::{Deserialize, Serialize};

/// Both fields. Without a deputy neither is written.
#[derive(Default, Deserialize, Serialize)]
pub struct HeartbeatJson {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    peer: Option<PeerJson>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    deputy: Option<DeputyJson>,
}

#[derive(Deserialize, Serialize)]
struct PeerJson {
    address: String,
    key: String,
    machine: String,
}

#[derive(Deserialize, Serialize)]
struct DeputyJson {
    id: String,
    identity: String,
    machine: String,
    #[serde(default, skip_serializing_if = "Not::not")]
    no_store: bool,
}

impl HeartbeatJson {
    /// What a leader writes.
    pub fn of(peer: Option<&Peer>, deputy: Option<&NamedDeputy>) -> Self {
        let peer = peer.map(|Peer { address, key, machine }| PeerJson {
            address: address.to_string(),
            key: format!("{:032x}", u128::from_be_bytes(key.0)),
            machine: format!("{:016x}", machine.0),
        });
        let deputy = deputy.map(|NamedDeputy { id, identity, machine, lacks_store }| DeputyJson {
            id: format!("{:016x}", id.0),
            identity: identity.to_string(),
            machine: format!("{:016x}", machine.0),
            no_store: *lacks_store,
        });
        Self { peer, deputy }
    }

    /// `None` also if somebody has damaged a number. The leader then writes the field again.
    pub fn peer(&self) -> Option<Peer> {
        let PeerJson { address, key, machine } = self.peer.as_ref()?;
        let key = HeartbeatKey(u128::from_str_radix(key, 16).ok()?.to_be_bytes());
        Some(Peer { address: shortened(address).into(), key, machine: MachineId(number(machine)?) })
    }

    /// The same for the deputy.
    pub fn deputy(&self) -> Option<NamedDeputy> {
        let DeputyJson { id, identity, machine, no_store } = self.deputy.as_ref()?;
        let (id, machine) = (DeputyId(number(id)?), MachineId(number(machine)?));
        Some(NamedDeputy { id, identity: Identity::new(identity), machine, lacks_store: *no_store })
    }
}

fn number(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = concat!(
        r#"{"peer":{"address":"10.1.0.7:4043","key":"000102030405060708090a0b0c0d0e0f","machine":"00000000000000aa"},"#,
        r#""deputy":{"id":"ffffffffffffffff","identity":"web-1","machine":"00000000000000bb"}}"#
    );

    #[test]
    fn the_stored_form_stays_the_same() {
        let key = HeartbeatKey([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
        let peer = Peer { address: "10.1.0.7:4043".into(), key, machine: MachineId(0xaa) };
        let deputy = NamedDeputy {
            id: DeputyId(u64::MAX),
            identity: Identity::new("web-1"),
            machine: MachineId(0xbb),
            lacks_store: false,
        };
        assert_eq!(serde_json::to_string(&HeartbeatJson::of(Some(&peer), Some(&deputy))).unwrap(), STORED);
        assert_eq!(serde_json::to_string(&HeartbeatJson::default()).unwrap(), "{}");
        let read: HeartbeatJson = serde_json::from_str(STORED).unwrap();
        assert_eq!((read.peer(), read.deputy()), (Some(peer.clone()), Some(deputy.clone())));
        let (deputy, stored) =
            (NamedDeputy { lacks_store: true, ..deputy }, STORED.replace("}}", r#","no_store":true}}"#));
        assert_eq!(serde_json::to_string(&HeartbeatJson::of(Some(&peer), Some(&deputy))).unwrap(), stored);
        assert_eq!(serde_json::from_str::<HeartbeatJson>(&stored).unwrap().deputy(), Some(deputy));
    }
}
