//! What the election, the job records, the named locks and the surveys of one process share: settings, logins and the
//! members' versions.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::mpsc;

use super::EtcdConfig;
use super::channel::Channel;
use super::connect::Dialler;
use super::credentials::Credentials;
use super::endpoint::Endpoint;
use super::error::EtcdError;
use super::login::{LOGIN_LIMIT, Login};
use super::members::MemberReports;
use super::task_report::{ConnectionListener, TaskReport};
use crate::ids::EndpointId;

#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) config: EtcdConfig,
    /// One for each endpoint, or none without a user.
    logins: Vec<Arc<Login>>,
    members: Arc<MemberReports>,
    surveyed: Arc<AtomicUsize>,
}

impl Cluster {
    pub(super) fn new(config: EtcdConfig) -> Self {
        let logins =
            config.endpoints.iter().filter_map(|_| config.auth.clone()).map(Login::new).map(Arc::new).collect();
        Self { config, logins, members: Arc::default(), surveyed: Arc::default() }
    }

    /// The place of the endpoint that has served the last survey. A new pool begins there, so it needs no further login,
    /// and does not wait for a member that the survey has left.
    pub(super) fn surveyed(&self) -> usize {
        self.surveyed.load(Ordering::Relaxed)
    }

    pub(super) fn note_surveyed(&self, endpoint: &Endpoint) {
        let place = self.config.endpoints.iter().position(|url| url == endpoint.url());
        self.surveyed.store(place.expect("the endpoint is of this cluster"), Ordering::Relaxed);
    }

    /// Reads the files, and creates the endpoints in their configured order. They have connections of their own.
    pub(super) fn endpoints(&self) -> Result<Vec<Arc<Endpoint>>, EtcdError> {
        self.create(&Credentials::read(&self.config)?, LOGIN_LIMIT, None)
    }

    /// These report their connections. Silence closes none of them before the lease has ended, because the end of its
    /// keep-alive stream leaves a leader only the reconnect window.
    pub(super) fn endpoints_for_election(
        &self,
        credentials: &Credentials,
        lease_ttl: Duration,
        reports: &mpsc::Sender<TaskReport>,
    ) -> Result<Vec<Arc<Endpoint>>, EtcdError> {
        self.create(credentials, LOGIN_LIMIT.max(lease_ttl), Some(reports))
    }

    fn create(
        &self,
        credentials: &Credentials,
        silence_limit: Duration,
        reports: Option<&mpsc::Sender<TaskReport>>,
    ) -> Result<Vec<Arc<Endpoint>>, EtcdError> {
        let (tls, urls) = (credentials.tls()?, self.config.endpoints.iter().enumerate());
        let mut channels = Vec::new();
        for (place, url) in urls.clone() {
            let listener = reports.map(|to| ConnectionListener { endpoint: EndpointId(place), reports: to.clone() });
            channels.push(Channel::new(Dialler::new(url, &self.config, tls.clone(), silence_limit)?, listener));
        }
        let endpoint = |(place, url): (usize, &String)| {
            Arc::new(Endpoint::new(url, &channels[place], &channels, self.logins.get(place).cloned(), &self.members))
        };
        Ok(urls.map(endpoint).collect())
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.config.fmt(f)
    }
}
