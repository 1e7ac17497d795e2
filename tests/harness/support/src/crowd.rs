//! Many clients that send their requests at the same moment.

use std::net::SocketAddr;
use std::sync::Barrier;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};

use crate::{HttpClient, HttpResponse, PATIENCE, Wait};

/// A 503 asks for this pause. A busy machine needs minutes for a thousand jobs.
const RETRY: Wait = Wait::OFTEN.every(Duration::from_secs(1)).within(Duration::from_mins(5));

/// Clients with one open connection each.
#[derive(Debug)]
pub struct Crowd(Vec<HttpClient>);

impl Crowd {
    /// Each gets a response before the next one connects, so the listen backlog plays no part.
    pub fn connect(address: SocketAddr, clients: usize) -> Result<Self> {
        let connect = |_each| {
            let mut client = HttpClient::new(address, PATIENCE);
            client.get("/leader?valid_for=0s")?;
            Ok(client)
        };
        (0..clients).map(connect).collect::<Result<_>>().map(Self)
    }

    /// The client with each number sends a POST to its target, until it is answered.
    pub fn post(&mut self, target: impl Fn(usize) -> String + Sync) -> Result<Vec<HttpResponse>> {
        self.each(|number, client| until_answered(client, "POST", &target(number)))
    }

    /// Runs `act` for all clients at once.
    pub fn each<T: Send>(&mut self, act: impl Fn(usize, &mut HttpClient) -> Result<T> + Sync) -> Result<Vec<T>> {
        let (gate, act) = (&Barrier::new(self.0.len()), &act);
        thread::scope(|scope| {
            let start = |(number, client)| {
                scope.spawn(move || {
                    gate.wait();
                    act(number, client)
                })
            };
            let threads: Vec<_> = self.0.iter_mut().enumerate().map(start).collect();
            threads.into_iter().map(|it| it.join().map_err(|_panic| anyhow!("a client has panicked"))?).collect()
        })
    }
}

/// Repeats a request after a 503 or no response, as the manual says.
pub fn until_answered(client: &mut HttpClient, method: &str, target: &str) -> Result<HttpResponse> {
    let mut last = String::new();
    let answered = RETRY.some(target, || {
        let response = client.request(method, target, &[]);
        last = response.as_ref().map_or_else(ToString::to_string, HttpResponse::text);
        Ok(response.ok().filter(|it| it.status != 503))
    });
    answered.context(last)
}
