//! The Leases of named locks and of shards, with the rights and the policy of the chart, and next to other tools.

use anyhow::{Result, anyhow, bail, ensure};
use bellwether::stores::parse_store;
use bellwether_locks::PeerOperation::{ListSessions, RenewSession};
use bellwether_locks::{
    Answer, Call, Claimant, Failure, LockName, Operation, Purpose, SessionId, SessionRecord, Slot, Subject,
};
use bellwether_store::ClaimsUser;
use bellwether_types::ids::{Epoch, Identity, Server};
use bellwether_types::time::WallTime;
use models::StoreKind;
use serde_json::{Value, json};
use support::kubernetes::{ApiServer, Content, PodOptions};
use support::{PATIENCE, Proxy, wait_for_value};

use crate::admission::{ACCOUNT_FILE, POLICY_FILE, ROLE_FILE, apply_templates};
use crate::lease::{LeaseFixture, NAME};

const ID: SessionId = SessionId(1);
const NOW: WallTime = WallTime::from_unix_nanos(1 << 60);

fn claimant(purpose: Purpose) -> Claimant {
    let identity = Identity::new("web-0");
    Claimant {
        session: ID,
        identity,
        epoch: Epoch(0),
        lease: None,
        since: NOW,
        purpose,
        process: None,
        from_line: true,
    }
}

#[test]
fn claims_need_rbac_locks_and_survive_the_labels_and_finalizers_of_other_tools() -> Result<()> {
    let server = ApiServer::shared()?;
    let fixture =
        LeaseFixture::with_values(server, &[ACCOUNT_FILE, ROLE_FILE, POLICY_FILE], &["--set", "rbac.jobs=true"])?;
    let (admin, namespace) = (server.admin(), &fixture.namespace);
    let wait_for_right =
        |verb| wait_for_value(verb, || admin.may(namespace, NAME, verb, "coordination.k8s.io", "leases"), |may| *may);
    admin.create_pod(namespace, &PodOptions::new("web-0", NAME))?;
    let token = server.mount_token(namespace, "web-0")?;
    let proxy = Proxy::start(server.address())?;
    let kubeconfig = token.kubeconfig(proxy.address())?.display().to_string();
    let arguments = ["--lock=lease", "--election", NAME, "--kubeconfig", &kubeconfig, "--namespace", namespace];
    let claims = parse_store(&arguments).map_err(|faults| anyhow!("{faults:?}"))?.claims(ClaimsUser::Sidecar);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let try_call = |operation| {
        runtime.block_on(claims.call(Call { subject: Subject::Session, server: Server::ONLY, operation }, PATIENCE))
    };
    let call = |operation| try_call(operation).map_err(|failure| anyhow!("{failure:?}"));
    let leases =
        || -> Result<Vec<Value>> { Ok(serde_json::from_value(admin.get(&fixture.path(""))?.ok()?["items"].take())?) };
    let change_all = |metadata: Value| {
        leases()?.iter().try_for_each(|lease| {
            let path = fixture.path(&format!("/{}", lease["metadata"]["name"].as_str().unwrap_or_default()));
            admin.patch(&path, Content::MergePatch, &json!({ "metadata": metadata }))?.ok().map(drop)
        })
    };
    let session =
        SessionRecord { identity: Identity::new("web-0"), lease: PATIENCE, renewed: NOW, age: None, has_gone: false };
    let slot = Slot { name: LockName::parse("import").map_err(|why| anyhow!(why))?, index: 0 };

    // With the rights for jobs, a process could take locks and never release them.
    wait_for_right("list")?;
    let open = || try_call(Operation::OpenSession(ID, session.clone()));
    let refused = open();
    ensure!(matches!(&refused, Err(Failure::Refused(why)) if why.contains("rbac.locks")), "{refused:?}");

    // An API server that starts refuses everybody for a moment.
    proxy.cut_and_refuse();
    ensure!(matches!(open(), Err(Failure::Unavailable(_))));
    proxy.heal();
    let doubted = open();
    ensure!(matches!(doubted, Err(Failure::Unavailable(_))), "{doubted:?}");
    let names_right = |it: &_| matches!(it, Some(Failure::Unavailable(why)) if why.contains("rbac.locks"));
    wait_for_value("the right is named", || Ok(open().err()), names_right)?;
    ensure!(leases()?.is_empty());

    apply_templates(server, namespace, &[ROLE_FILE], &["--set", "lock.kind=lease,rbac.locks=true"])?;
    wait_for_right("delete")?;
    let Answer::Written(first) = call(Operation::OpenSession(ID, session.clone()))? else { bail!("no session") };
    let of = StoreKind::Lease.capabilities().limits.shards_max;
    for purpose in [Purpose::Member { of, mark: None }, Purpose::Shard { member: 0 }, Purpose::Waiter { requests: 1 }] {
        let space = purpose.space();
        let slot = slot.name.clone().in_space(space).slot(space.slots_max().min(of) - 1);
        let claimed = call(Operation::Claim(slot.clone(), claimant(purpose)))?;
        let Answer::Claimed(claim, _) = claimed else { bail!("no claim in {space:?}") };
        ensure!(matches!(call(Operation::ListSpace(space))?, Answer::Claims(listed) if listed.len() == 1));
        ensure!(matches!(call(Operation::Release(slot, claim))?, Answer::Deleted { .. }));
    }
    let Answer::Claimed(claim, _) = call(Operation::Claim(slot.clone(), claimant(Purpose::Lock)))? else {
        bail!("no claim")
    };

    change_all(json!({"labels": {"team": "shop"}, "finalizers": ["example.com/backup"]}))?;
    let renew = |version| call(Operation::Peer(RenewSession(ID, version, session.clone())));
    let Answer::Written(second) = renew(first)? else { bail!("a label has ended the session") };
    ensure!(leases()?.iter().all(|lease| lease["metadata"]["labels"]["team"] == "shop"));
    change_all(json!({"labels": {"team": "sales"}}))?;

    // A finalizer keeps a claim, but not a session.
    let waits = try_call(Operation::Release(slot.clone(), claim.clone()));
    ensure!(matches!(&waits, Err(Failure::Unavailable(why)) if why.contains("example.com/backup")), "{waits:?}");
    ensure!(call(Operation::ListOwn(ID))? == Answer::Slots(vec![slot.clone()]));
    ensure!(matches!(call(Operation::EndSession(ID, second.clone()))?, Answer::Deleted { .. }));
    ensure!(renew(second)? == Answer::Conflict && call(Operation::Peer(ListSessions))? == Answer::Sessions(Vec::new()));
    change_all(json!({"finalizers": null}))?;
    ensure!(call(Operation::Release(slot, claim))? == Answer::Conflict && leases()?.is_empty());
    Ok(())
}
