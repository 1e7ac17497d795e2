//! The steps to a violation, for people.

use bellwether_election::etcd::{self, EtcdEvent, WatchedChange};
use bellwether_election::{
    Event, HeartbeatEvent, RecordAnswer, RecordCall, RecordEvent, RecordNote, RecordSpec, StandbyMessage,
};

use super::network::Body;
use super::{State, Step};
use crate::deputy::process::{Input, name_of};
use crate::deputy::store::{Call, Reply};

impl State {
    /// `None` for a step that says nothing.
    pub fn describe(&self, step: Step) -> Option<String> {
        Some(match step {
            Step::Wake(_) | Step::Join => return None,
            Step::Tick => format!("tick {}", self.ticks + 1 - self.began),
            Step::Deliver(place) => format!("    {}", self.describe_message(place)),
            Step::StrangerClaims => "a stranger claims".into(),
            Step::Hold(place) => format!("held up: {}", self.describe_message(place)),
            Step::Fail(place) => format!("fails, and is held up: {}", self.describe_message(place)),
            Step::LetGo(place) => format!("goes on: {}", self.describe_message(place)),
            Step::Cut(_) => "a connection of the heartbeat breaks".into(),
            Step::Freeze(replica) => format!("{} is frozen", name_of(replica)),
            Step::Thaw(replica) => format!("{} continues", name_of(replica)),
            Step::Isolate(replica) => format!("{} is cut off from the store", name_of(replica)),
            Step::Deafen(replica) => format!("{} receives nothing", name_of(replica)),
            Step::Reconnect(replica) => format!("{} is connected again", name_of(replica)),
            Step::Restart(replica) => format!("{} is restarted", name_of(replica)),
            Step::Resign(replica) => format!("{} is told to resign", name_of(replica)),
            Step::FailOver(lost) => format!("a failover loses {lost} writes"),
        })
    }

    fn describe_message(&self, place: u8) -> String {
        let message = &self.network.messages[usize::from(place)];
        let what = match &message.body {
            Body::Call(call, _) => describe_call(call),
            Body::Heartbeat(_, event) => describe_heartbeat(event),
            Body::Answer(input, _) | Body::Watch(input) | Body::Local(input) => describe_input(input),
        };
        format!("{} {what}", name_of(message.replica))
    }
}

fn describe_call(call: &Call) -> String {
    match call {
        Call::Record(RecordCall::Write(write)) => format!("writes {}", describe_record(&write.spec, &write.note)),
        Call::Record(RecordCall::Read) => "reads".into(),
        Call::Record(RecordCall::Create(_)) => "creates the record".into(),
        Call::Etcd(call) => match &call.call {
            etcd::Call::Appoint { record, .. } if record.deputy.is_none() => "dismisses its deputy".into(),
            other => format!("calls {:?}", other.operation()),
        },
        Call::KeepAlive(_) => "renews its lease".into(),
    }
}

fn describe_input(input: &Input) -> String {
    match input {
        Input::Answered(_, reply) => match &**reply {
            Reply::Record(Ok(RecordAnswer::Read { record: Some(record), .. } | RecordAnswer::Written(record))) => {
                format!("gets the answer {}", describe_record(&record.spec, &record.note))
            }
            Reply::Record(Err(_)) | Reply::Etcd(Err(_)) => "gets a refusal".into(),
            Reply::Record(Ok(_)) | Reply::Etcd(Ok(_)) | Reply::KeepAlive(..) => "gets the answer".into(),
        },
        Input::Failed(..) => "learns that its call has failed".into(),
        Input::Reported(_, event) => match &**event {
            Event::Record(RecordEvent::Changed { record, .. }) => {
                format!("sees {}", describe_record(&record.spec, &record.note))
            }
            Event::Etcd(EtcdEvent::WatchChanged { change: WatchedChange::Deleted(_), .. }) => "sees a deletion".into(),
            _ => "gets a report of a watch".into(),
        },
        other => format!("gets {other:?}"),
    }
}

fn describe_heartbeat(event: &HeartbeatEvent) -> String {
    match event {
        HeartbeatEvent::Heard(_, StandbyMessage::Offer(offer)) => format!("gets an offer of {}", offer.identity),
        HeartbeatEvent::Heard(_, StandbyMessage::Promise { ping, .. }) => format!("gets promise {}", ping.number),
        HeartbeatEvent::Pinged(_, ping) => format!("gets ping {} for {:02x}", ping.number, ping.deputy.0 % 256),
        HeartbeatEvent::CallerGone(_) | HeartbeatEvent::Closed(..) => "learns that its connection has ended".into(),
    }
}

fn describe_record(spec: &RecordSpec, note: &RecordNote) -> String {
    let Some(holder) = &spec.holder else { return "[released]".into() };
    match note.term.as_ref().and_then(|term| term.deputy.as_ref()) {
        Some(deputy) => format!("[holder {}, deputy {:02x}]", holder.identity(), deputy.id.0 % 256),
        None => format!("[holder {}]", holder.identity()),
    }
}
