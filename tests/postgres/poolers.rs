//! Poolers that are stricter or more broken than PgBouncer.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use anyhow::{Result, ensure};
use support::postgres::{PASSWORD, Postgres, url_of};
use support::sidecar::on_postgres::{bellwether, once, sidecar};
use support::{Sidecar, wait_for};

use crate::harness::{LockRun, lock};

/// Takes its server back at the end of each transaction, as Supavisor does. A client that has sent more by then loses it.
struct Pooler {
    url: String,
    clients: Arc<Mutex<Vec<Client>>>,
}

#[derive(Default)]
struct Client {
    /// The requests that the server has not finished.
    open: usize,
    has_lost_requests: bool,
    /// Each statement fails with this SQLSTATE.
    error: Option<&'static str>,
}

impl Pooler {
    fn start(server: SocketAddr) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let url = format!("{}?sslmode=disable", url_of(&[listener.local_addr()?]));
        let pooler = Self { url, clients: Arc::default() };
        let clients = Arc::clone(&pooler.clients);
        thread::spawn(move || -> Result<()> {
            loop {
                let (client, server) = (listener.accept()?.0, TcpStream::connect(server)?);
                let at = clients.lock().expect("no thread panics").len();
                clients.lock().expect("no thread panics").push(Client::default());
                for (from, to, is_request) in [(&client, &server, true), (&server, &client, false)] {
                    let (from, to, clients) = (from.try_clone()?, to.try_clone()?, Arc::clone(&clients));
                    thread::spawn(move || {
                        relay(&from, &to, is_request, &clients, at).ok();
                        to.shutdown(Shutdown::Both)
                    });
                }
            }
        });
        Ok(pooler)
    }
}

fn relay(
    mut from: &TcpStream,
    mut to: &TcpStream,
    is_request: bool,
    all: &Mutex<Vec<Client>>,
    at: usize,
) -> Result<()> {
    to.set_nodelay(true)?;
    // Only a client's first message has no type.
    let mut header = if is_request { 4 } else { 5 };
    loop {
        let mut message = vec![0; std::mem::replace(&mut header, 5)];
        from.read_exact(&mut message)?;
        let length = u32::from_be_bytes(message[message.len() - 4..].try_into()?);
        from.take(u64::from(length) - 4).read_to_end(&mut message)?;
        let client = &mut all.lock().expect("no thread panics")[at];
        match (is_request, message[0], client.error) {
            (true, b'Q' | b'S', Some(code)) => {
                let error = format!("SERROR\0C{code}\0Mthe server is lost\0\0");
                let length = u32::try_from(error.len() + 4)?.to_be_bytes();
                from.write_all(&[b"E", &length[..], error.as_bytes(), b"Z\0\0\0\x05I"].concat())?;
            }
            (true, b'Q' | b'S', None) => client.open += 1,
            (false, b'Z', _) => client.open = client.open.saturating_sub(1),
            _ => {}
        }
        if client.error.is_none() && !client.has_lost_requests {
            to.write_all(&message)?;
        }
        client.has_lost_requests |= message == b"Z\0\0\0\x05I" && client.open > 0;
    }
}

#[test]
fn nothing_is_sent_past_the_end_of_a_transaction() -> Result<()> {
    let server = Postgres::start()?;
    let Pooler { url, clients } = Pooler::start(server.address())?;
    let unharmed = || {
        ensure!(!clients.lock().expect("no thread panics").iter().any(|it| it.has_lost_requests), "requests were lost");
        Ok(())
    };
    let leader = Sidecar::start(&sidecar("a", &url))?;
    wait_for("it leads", || unharmed().and_then(|()| Ok(leader.leader()?.0 == 200)))?;
    let jobs = [1, 2, 3].map(|job| format!("/once/{job}?every=1h&run=11111111-1111-4111-8111-11111111111{job}"));
    let post = |path| wait_for(path, || unharmed().and_then(|()| Ok(leader.request("POST", path, &[])?.status == 200)));
    thread::scope(|scope| {
        let paths = [&jobs[0], &jobs[1], &jobs[2], "/locks/a?owner=a", "/shards/a?of=8&owner=a"];
        paths.map(|path| scope.spawn(move || post(path))).into_iter().try_for_each(|it| it.join().expect("no panic"))
    })?;
    let mut holder = LockRun::hold(&url)?;
    let waiter = LockRun::start(lock(&url, "true"))?;
    server.wait_until("SELECT count(*) = 1 FROM bellwether WHERE record ? 'wanted'")?;
    assert_eq!((holder.release()?, waiter.end()?.0), (Some(0), Some(0)));
    assert!(once(&url, "b", &["--every", "1h", "--", "true"]).status()?.success());
    for name in ["status", "check"] {
        let flags = [name, "--lock=postgres", "--election=test", "--postgres-url", &url];
        let output = bellwether().args(flags).env("PGPASSWORD", PASSWORD).output()?;
        assert!(output.status.success(), "{output:?}");
    }
    unharmed()
}

#[test]
fn a_connection_is_replaced_whatever_error_its_statements_keep_getting() -> Result<()> {
    let server = Postgres::start()?;
    let pooler = Pooler::start(server.address())?;
    let timings = ["--lease-ttl=30s", "--keepalive-interval=1s", "--attempt-timeout=300ms"];
    let leader = Sidecar::start_leader(&sidecar("a", &pooler.url).with(&timings))?.0;
    // A lost server, a read-only one, a missing right and a locked row.
    for (round, code) in ["08006", "25006", "42501", "55P03"].into_iter().enumerate() {
        pooler.clients.lock().expect("no thread panics").iter_mut().for_each(|client| client.error = Some(code));
        for _ in 0..2 {
            let version = server.sql("SELECT version FROM bellwether WHERE job = ''")?;
            server.wait_until(&format!("SELECT version > {version} FROM bellwether WHERE job = ''"))?;
        }
        wait_for(code, || Ok(leader.request("POST", &format!("/locks/{round}?owner=a"), &[])?.status == 200))?;
    }
    Ok(())
}

/// The statements that wait behind the first start share a transaction, which a locked row makes fail.
#[test]
fn a_locked_row_of_one_job_costs_no_other_job_its_run() -> Result<()> {
    let server = Postgres::start()?;
    let leader = Sidecar::start_leader(&sidecar("a", &Pooler::start(server.address())?.url))?.0;
    let post = |job: u8| {
        let path = format!("/once/{job}?every=1h&run=11111111-1111-4111-8111-11111111111{job}");
        anyhow::Ok(leader.request("POST", &path, &[])?.status)
    };
    server.sql(
        "CREATE FUNCTION locked() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.1);
           IF NEW.job = ''5'' THEN RAISE lock_not_available; END IF; RETURN NEW; END';
         CREATE TRIGGER locked BEFORE INSERT ON bellwether FOR EACH ROW EXECUTE FUNCTION locked()",
    )?;
    wait_for("the first job", || Ok(post(0)? == 200))?;
    thread::scope(|scope| {
        let locked = scope.spawn(|| post(5));
        let others = [1, 2, 3, 4, 6].map(|job| scope.spawn(move || wait_for("a job", || Ok(post(job)? == 200))));
        ensure!(locked.join().expect("no panic")? == 503);
        others.into_iter().try_for_each(|it| it.join().expect("no panic"))
    })?;
    assert_eq!(server.sql("SELECT string_agg(job, '' ORDER BY job) FROM bellwether")?, "012346");
    Ok(())
}
