//! The requests for claims and sessions, and what their failures mean.

use futures_util::AsyncBufReadExt as _;
use kube::api::{DeleteParams, DynamicObject, ListParams, PostParams, Preconditions};
use kube::{Api, Client, ResourceExt as _};

use super::items::Items;
use crate::kubernetes::{ApiCode, ApiFault};
use crate::lease::{LeaseConfig, OPERATION};
use crate::locks::Failure;

/// Why a call has no answer.
pub(super) enum Fault {
    Api(ApiFault),
    Other(Failure),
}

impl From<kube::Error> for Fault {
    fn from(error: kube::Error) -> Self {
        Self::Api(ApiFault::of(OPERATION, &error))
    }
}

impl From<Failure> for Fault {
    fn from(failure: Failure) -> Self {
        Self::Other(failure)
    }
}

pub(super) fn failure(ApiFault { code, message, .. }: &ApiFault, namespace: &str) -> Failure {
    let why = match code {
        // The next release makes room.
        ApiCode::Forbidden if message.contains("exceeded quota") => {
            let why = format!("the API server: {message}; raise the quota, or hold fewer locks at a time");
            return Failure::Unavailable(why.into());
        }
        ApiCode::Forbidden | ApiCode::Rejected => format!(
            "the API server refuses: {message}; locks by name and shards need to get, list, watch, create, update and delete Leases \
             in the namespace {namespace}, and admission policies must allow that. With the chart, set rbac.locks to true, and \
             use its service account and its election; see docs/kubernetes-rights.md"
        ),
        // Each request that expects a 404 handles it. So this one is about the namespace.
        ApiCode::NotFound => format!("the API server: {message}; create the namespace, or correct --namespace"),
        ApiCode::Unusable => message.clone(),
        ApiCode::Unauthorized
        | ApiCode::Conflict
        | ApiCode::Throttled
        | ApiCode::Timeout
        | ApiCode::Unavailable
        | ApiCode::Other => return Failure::Unavailable(format!("the API server: {message}").into()),
    };
    Failure::Refused(why.into())
}

/// What a deletion has done.
pub(super) enum Deletion {
    Done,
    /// The object stays until these finalizers are removed.
    Waits(Vec<String>),
    /// There is no object that meets the preconditions.
    Conflict,
}

/// The Leases of the election's namespace. No read names a version, so none is older than the last write.
pub(super) struct Requests {
    client: Client,
    api: Api<DynamicObject>,
}

impl Requests {
    pub(super) fn new(config: &LeaseConfig, client: Client) -> Self {
        Self { api: config.leases(client.clone()), client }
    }

    pub(super) async fn get(&self, name: &str) -> Result<Option<DynamicObject>, Fault> {
        Ok(self.api.get_opt(name).await?)
    }

    /// `None`: the name is taken.
    pub(super) async fn create(&self, object: &DynamicObject) -> Result<Option<DynamicObject>, Fault> {
        match self.api.create(&PostParams::default(), object).await {
            // A ResourceQuota that many requests change at once also causes a 409, with another reason.
            Err(kube::Error::Api(status)) if status.reason == "AlreadyExists" => Ok(None),
            created => Ok(Some(created?)),
        }
    }

    /// `None`: the object has changed or gone.
    pub(super) async fn replace(&self, object: &DynamicObject) -> Result<Option<DynamicObject>, Fault> {
        unless_changed(self.api.replace(&object.name_any(), &PostParams::default(), object).await)
    }

    pub(super) async fn delete(
        &self,
        name: &str,
        uid: &str,
        resource_version: Option<String>,
    ) -> Result<Deletion, Fault> {
        let preconditions = Some(Preconditions { uid: Some(uid.to_owned()), resource_version });
        let answer = self.api.delete(name, &DeleteParams { preconditions, ..DeleteParams::default() }).await;
        let Some(answer) = unless_changed(answer)? else { return Ok(Deletion::Conflict) };
        let finalizers = answer.left().and_then(|object| object.metadata.finalizers);
        Ok(finalizers.filter(|all| !all.is_empty()).map_or(Deletion::Done, Deletion::Waits))
    }

    /// Lists the metadata of objects with one request, and keeps only what `read` returns, for `most` of them.
    pub(super) async fn list<T: Send>(
        &self,
        params: &ListParams,
        most: usize,
        read: impl Fn(&DynamicObject) -> Result<Option<T>, Failure> + Sync,
    ) -> Result<Vec<T>, Fault> {
        let mut found = Vec::new();
        let mut keep = |object: &DynamicObject| {
            if found.len() < most {
                found.extend(read(object)?);
            }
            Ok(())
        };
        self.for_each(params, &mut keep).await?;
        Ok(found)
    }

    /// It is not generic, so the program has its code only once.
    async fn for_each(
        &self,
        params: &ListParams,
        visit: &mut (dyn FnMut(&DynamicObject) -> Result<(), Failure> + Send),
    ) -> Result<(), Fault> {
        let request = kube::core::Request::new(self.api.resource_url()).list_metadata(params);
        let mut body = Box::pin(self.client.request_stream(request.map_err(kube::Error::BuildRequest)?).await?);
        let mut items = Items::default();
        loop {
            let bytes = body.fill_buf().await.map_err(kube::Error::ReadEvents)?;
            let length = bytes.len();
            if length == 0 {
                let cut = || Failure::Unavailable("the API server: a list of Leases has ended too early".into()).into();
                return items.is_complete().then_some(()).ok_or_else(cut);
            }
            for item in bytes.iter().filter_map(|byte| items.push(*byte)) {
                visit(&serde_json::from_str(&String::from_utf8_lossy(&item)).map_err(kube::Error::SerdeError)?)?;
            }
            body.consume_unpin(length);
        }
    }
}

fn unless_changed<T>(result: kube::Result<T>) -> Result<Option<T>, Fault> {
    match result.map_err(Fault::from) {
        Err(Fault::Api(ApiFault { code: ApiCode::Conflict | ApiCode::NotFound, .. })) => Ok(None),
        result => result.map(Some),
    }
}

#[test]
fn a_full_quota_is_not_final() {
    let message = "leases.coordination.k8s.io \"a\" is forbidden: exceeded quota: q, requested: count/leases=1";
    let failure = failure(&ApiFault::new(OPERATION, ApiCode::Forbidden, message.to_owned()), "shop");
    assert!(matches!(&failure, Failure::Unavailable(why) if why.contains("raise the quota")), "{failure:?}");
}
