//! What the election, the job records, the named locks and the surveys of one process share: settings, the login and the
//! members' versions.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bellwether_types::ids::EndpointId;
use tokio::sync::mpsc;

use super::EtcdConfig;
use super::channel::Channel;
use super::connect::Dialler;
use super::credentials::Credentials;
use super::endpoint::Endpoint;
use super::error::EtcdError;
use super::login::{EndpointLogin, LOGIN_LIMIT, Login};
use super::members::MemberReports;
use super::task_report::{ConnectionListener, TaskReport};

#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) config: EtcdConfig,
    /// `None` without a user.
    pub(super) login: Option<Arc<Login>>,
    members: Arc<MemberReports>,
    last_read: Arc<AtomicUsize>,
}

impl Cluster {
    pub(super) fn new(config: EtcdConfig) -> Self {
        Self { login: config.auth.clone().map(Login::new), config, members: Arc::default(), last_read: Arc::default() }
    }

    /// The place of the endpoint that has served the last read. A new pool begins there, so it does not wait for a member
    /// that another pool has left.
    pub(super) fn last_read(&self) -> usize {
        self.last_read.load(Ordering::Relaxed)
    }

    pub(super) fn note_read(&self, place: usize) {
        self.last_read.store(place, Ordering::Relaxed);
    }

    /// Reads the files, and creates the endpoints in their configured order. They have connections of their own.
    pub(super) fn endpoints(&self) -> Result<Vec<Arc<Endpoint>>, EtcdError> {
        self.create(&Credentials::read(&self.config)?, LOGIN_LIMIT, Duration::ZERO, None)
    }

    /// These report their connections. Silence closes none of them before the lease has ended, because the end of its
    /// keep-alive stream leaves a leader only the reconnect window.
    pub(super) fn endpoints_for_election(
        &self,
        credentials: &Credentials,
        lease_ttl: Duration,
        reports: &mpsc::Sender<TaskReport>,
    ) -> Result<Vec<Arc<Endpoint>>, EtcdError> {
        self.create(credentials, LOGIN_LIMIT.max(lease_ttl), lease_ttl, Some(reports))
    }

    fn create(
        &self,
        credentials: &Credentials,
        silence_limit: Duration,
        standby_wait_max: Duration,
        reports: Option<&mpsc::Sender<TaskReport>>,
    ) -> Result<Vec<Arc<Endpoint>>, EtcdError> {
        let (tls, urls) = (credentials.tls()?, self.config.endpoints.iter().enumerate());
        let mut channels = Vec::new();
        for (place, url) in urls.clone() {
            let listener = reports.map(|to| ConnectionListener { endpoint: EndpointId(place), reports: to.clone() });
            channels.push(Channel::new(Dialler::new(url, &self.config, tls.clone(), silence_limit)?, listener));
        }
        let endpoint = |(place, url): (usize, &String)| {
            let login = self.login.as_ref().map(|login| EndpointLogin::new(login, standby_wait_max));
            Arc::new(Endpoint::new(url, &channels[place], &channels, login, &self.members))
        };
        Ok(urls.map(endpoint).collect())
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.config.fmt(f)
    }
}
