//! Tests a set-up with a Lease. Each write is a dry run, which passes RBAC, admission policies and quotas.

use bellwether_election::Participation;
use bellwether_kubernetes_client::{ApiCode, ApiServerAccess, Clients};
use bellwether_store::{CheckRequest, Findings, Topic, Verdict};
use futures_util::TryFutureExt as _;
use kube::api::WatchParams;

use super::api::Leases;
use super::error::{LeaseError, LeaseUser};
use super::{LeaseConfig, object};

pub(super) async fn servers(config: &LeaseConfig, request: &CheckRequest) -> Findings {
    let (leases, mut found) = (Leases::new(config, LeaseUser::Election), Findings::default());
    let clients = leases.clients().await.map_err(|error| error.fault.message);
    let Some(clients) = found.require(Topic::Settings, clients) else { return found };
    try_server(&leases, &clients, request, &mut found).await;
    // The whole URL can contain a password.
    let port = clients.url.port().map_or_default(|port| format!(":{port}"));
    Findings::of_servers(vec![(format!("{}{port}", clients.url.host().unwrap_or_default()), found)])
}

async fn try_server(leases: &Leases, clients: &Clients, request: &CheckRequest, found: &mut Findings) -> Option<()> {
    let setting = match leases.config.api_server {
        ApiServerAccess::InCluster => "KUBERNETES_SERVICE_HOST",
        ApiServerAccess::Kubeconfig(_) => "--kubeconfig",
    };
    found.resolve(Topic::Dns, setting, (clients.url.host().unwrap_or_default(), 0), request.timeout).await?;
    let version = clients.calls.apiserver_version().map_err(|error| leases.fail_with(&error));
    let version = leases.within(request.timeout, version).await.map_err(|error| error.fault);
    if let Some(fault) = version.as_ref().err().filter(|fault| fault.is_unanswered()) {
        if fault.message.contains("certificate") {
            found.fail(
                Topic::Tls,
                format!("{}; check the cluster's certificate-authority and server name", fault.message),
            );
        } else {
            found.fail_to_connect(setting, &fault.message);
        }
        return None;
    }
    found.pass_connection(clients.url.scheme_str() == Some("https"));
    match version {
        Ok(version) => {
            found.pass(Topic::Login, "the API server accepts the credentials");
            found.pass(Topic::Version, format!("Kubernetes {}", version.git_version));
        }
        Err(fault) if fault.code == ApiCode::Unauthorized => {
            return found.require(Topic::Login, Err(fault.advice(None)));
        }
        // A sidecar does not need the version.
        Err(fault) => found.warn(Topic::Version, format!("the version cannot be read: {}", fault.message)),
    }
    let read = || async {
        match leases.within(request.timeout, leases.list_lock()).await {
            // The permissions are tested later.
            Err(error) if !error.fault.code.needs_a_person() => Err(error.fault.advice(None)),
            Ok(_) | Err(_) => Ok(()),
        }
    };
    found.measure(&request.timings, read).await
}

pub(super) async fn access(config: &LeaseConfig, request: &CheckRequest) -> Findings {
    let (leases, mut found) = (Leases::new(config, LeaseUser::Election).for_dry_runs(), Findings::default());
    let (namespace, limit) = (&config.election.namespace, request.timeout);
    let mut add = |weight, topic, verb: &str, error: Option<&LeaseError>| {
        let what = format!("{verb} the Lease {namespace}/{}", config.name);
        match error {
            None => found.pass(topic, format!("may {what}")),
            Some(error) => found.add(weight, topic, format!("cannot {what}: {}", error.fault.advice(Some(namespace)))),
        }
    };
    let listed = leases.within(limit, leases.list_lock()).await;
    add(Verdict::Failed, Topic::Read, "read", listed.as_ref().err());
    let Ok(listed) = listed else { return found };
    let watch = async {
        let from = listed.metadata.resource_version.as_deref().unwrap_or_default();
        leases.watch(WatchParams::default().fields(&config.selector()), from).await.map(drop)
    };
    // Without a watch, a standby notices changes late.
    add(Verdict::Warning, Topic::Watch, "watch", leases.within(limit, watch).await.as_ref().err());
    if request.part == Participation::Candidate {
        let (existing, blank) = (listed.items.first(), object::blank(&config.name));
        let created = leases.within(limit, leases.create(&blank)).await;
        add(
            if existing.is_some() { Verdict::Warning } else { Verdict::Failed },
            Topic::Write,
            "create",
            created.as_ref().err(),
        );
        // In a namespace that does not exist, an update would look like a conflict.
        if existing.is_none() && created.is_err_and(|error| error.fault.code != ApiCode::Forbidden) {
            return found;
        }
        // RBAC comes first, so a conflict with the leader's renewal also proves the permission.
        let updated = leases.within(limit, leases.replace(existing.unwrap_or(&blank))).await;
        add(Verdict::Failed, Topic::Write, "update", updated.as_ref().err());
    }
    found
}
