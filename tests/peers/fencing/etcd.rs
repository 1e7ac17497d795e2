//! The revision of the lock as a condition in an etcd transaction.

use anyhow::Result;

use super::{FencedWrite, fencing, run};
use crate::fixture::LeaderAndStandby;

const PYTHON: &str = "python3 -c \"
from etcd_write import etcd_write
import sys
sys.exit(not etcd_write('$ETCDCTL_ENDPOINTS', '$LOCK', $term, '/python', '$name'))\"";

#[tokio::test]
async fn etcd_refuses_what_a_paused_old_leader_writes() -> Result<()> {
    let document = fencing()?;
    let python_file = [("etcd_write.py", document.example("etcd-write.py")?)];
    let shell = FencedWrite {
        given: document.example("etcd-write")?,
        before: "",
        write: "etcd_write /shell $name",
        files: &[],
        environment: &[],
    };
    let python = FencedWrite { given: "", before: "", write: PYTHON, files: &python_file, environment: &[] };
    let unguarded = FencedWrite { given: "", write: "etcdctl put /unguarded $name", ..shell };
    let mut fixture = LeaderAndStandby::start().await?;
    let [of_shell, of_python, of_unguarded] = run(&mut fixture, [&shell, &python, &unguarded])?;
    assert_eq!((of_shell.code, of_python.code), (Some(1), Some(1)), "{of_shell:?} {of_python:?}");
    assert_eq!(of_unguarded.code, Some(0), "{of_unguarded:?}");
    for (key, writer) in [("/shell", "new"), ("/python", "new"), ("/unguarded", "old")] {
        assert_eq!(fixture.etcd.get(key).await?.as_deref(), Some(writer), "{key}");
    }
    Ok(())
}
