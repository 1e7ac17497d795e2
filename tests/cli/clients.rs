//! The commands that send requests (probe, resign and status), with answers that a test chooses.

use std::net::TcpListener;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::one_answer::OneAnswerServer;
use crate::program::{CommandOutput, run_with, say};

const LEADING: &str = r#"{"name":"web-0","identity":"web-0","election":"default/web","leading":true,"state":"leading",
    "epoch":0,"term":48213,"valid_for_ms":60000,"since":"2026-11-22T07:00:00Z","etcd":"connected"}"#;
const STANDING_BY: &str = r#"{"name":"web-0","identity":"web-1","election":"default/web","leading":false,
    "state":"standby","epoch":0,"term":48213,"valid_for_ms":0,"since":"2026-11-22T07:00:00Z","etcd":"connected"}"#;

fn said(code: i32, out: &str, err: &str) -> CommandOutput {
    CommandOutput { code: Some(code), out: out.into(), err: err.into() }
}

#[test]
fn probe_leader_succeeds_only_for_a_leading_sidecar() {
    let server = OneAnswerServer::http("200 OK", LEADING);
    assert_eq!(
        say(&["probe", "leader", "--api", &server.address]),
        said(0, "yes: web-0 leads default/web, term 48213, valid for 60000 ms\n", "")
    );
    assert!(server.request().starts_with("GET /leader HTTP/1.1\r\n"));

    let server = OneAnswerServer::http("503 Service Unavailable", STANDING_BY);
    assert_eq!(
        say(&["probe", "leader", "--api", &format!("http://{}", server.address)]),
        said(1, "no: web-1 does not lead default/web, web-0 does\n", "")
    );
}

#[test]
fn probe_leader_can_require_an_identity() {
    let server = OneAnswerServer::http("503 Service Unavailable", &LEADING.replace("true", "false"));
    assert_eq!(
        say(&["probe", "leader", "--id", "web 7", "--api", &server.address]),
        said(1, "no: the sidecar is web-0, not the one that --identity names\n", "")
    );
    assert!(server.request().starts_with("GET /leader?identity=web%207 HTTP/1.1\r\n"));
}

#[test]
fn probe_leader_can_ask_for_a_shorter_validity_and_reports_the_one_it_gets() {
    for (identity, query) in [(&[][..], "?valid_for=2000ms"), (&["--id", "web-0"], "?identity=web-0&valid_for=2000ms")]
    {
        // The response has another validity than the request.
        let server = OneAnswerServer::http("200 OK", LEADING);
        let output = say(&[&["probe", "leader", "--valid-for", "2s", "--api", &server.address], identity].concat());
        assert!(output.out.ends_with("valid for 60000 ms\n"), "{output:?}");
        assert!(server.request().starts_with(&format!("GET /leader{query} HTTP/1.1\r\n")));
    }
    let server = OneAnswerServer::http("200 OK", LEADING);
    let CommandOutput { code, err, .. } = say(&["probe", "leader", "--valid-for", "100", "--api", &server.address]);
    assert!(code == Some(64) && err.contains("--valid-for") && err.contains("has no unit"), "{err}");
}

#[test]
fn probe_leader_recognises_another_program_on_the_port() {
    let server = OneAnswerServer::http("200 OK", "hello");
    let expected =
        format!("no answer from a sidecar: http://{} answered 200 OK without the body of /leader\n", server.address);
    assert_eq!(say(&["probe", "leader", "--api", &server.address]), said(2, "", &expected));

    let server = OneAnswerServer::raw("SSH-2.0-OpenSSH_9.2\r\n".into());
    let CommandOutput { code, out, err } = say(&["probe", "leader", "--api", &server.address]);
    assert_eq!((code, out.as_str()), (Some(2), ""));
    assert!(err.contains("did not answer in HTTP/1.1"), "{err}");
}

#[test]
fn a_missing_server_has_its_own_exit_code() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let address = format!("unix:{}", folder.path().join("nobody.sock").display());
    let expected = format!(
        "no answer: cannot connect to {address}: No such file or directory (os error 2); is a sidecar running there?\n"
    );
    assert_eq!(say(&["probe", "leader", "--api", &address]), said(2, "", &expected));
    assert_eq!(say(&["probe", "livez", "--telemetry", &address]), said(2, "", &expected));
    assert_eq!(say(&["resign", "--api", &address]), said(2, "", &expected));
    assert_eq!(say(&["status", "--api", &address]), said(2, "", &expected));
}

#[test]
fn a_refused_connection_is_no_leader() {
    // Port 1 is in no range of ephemeral ports, and its service, tcpmux, is no longer in use.
    let CommandOutput { code, out, err } = say(&["probe", "leader", "--api", "127.0.0.1:1"]);
    assert_eq!((code, out.as_str()), (Some(2), ""));
    assert!(err.starts_with("no answer: cannot connect to http://127.0.0.1:1: Connection refused"), "{err}");
}

#[test]
fn a_server_that_does_not_answer_causes_a_timeout() {
    // The kernel accepts the connection, but no process answers.
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has a free port");
    let address = listener.local_addr().expect("a bound listener has an address").to_string();
    let expected = format!("no answer: http://{address} did not answer within 50ms; --timeout sets how long to wait\n");
    assert_eq!(say(&["probe", "leader", "--timeout", "50ms", "--api", &address]), said(2, "", &expected));
}

#[test]
fn an_endless_body_is_abandoned() {
    let server = OneAnswerServer::http("200 OK", &"x".repeat(1024 * 1024 + 1));
    let CommandOutput { code, err, .. } = say(&["status", "--timeout", "20s", "--api", &server.address]);
    assert_eq!(code, Some(2));
    assert!(err.contains("answered with more than 1048576 bytes"), "{err}");
}

#[test]
fn probes_of_telemetry_follow_the_status_code() {
    let server = OneAnswerServer::http("200 OK", "");
    assert_eq!(say(&["probe", "livez", "--telemetry", &server.address]), said(0, "yes: 200 OK\n", ""));
    assert!(server.request().starts_with("GET /livez HTTP/1.1\r\n"));

    let server = OneAnswerServer::http("503 Service Unavailable", "{\"error\":\"the sidecar is still starting\"}\n");
    let telemetry = [("BELLWETHER_TELEMETRY", server.address.as_str())];
    assert_eq!(
        run_with(&["probe", "readyz"], &telemetry),
        said(1, "no: 503 Service Unavailable, {\"error\":\"the sidecar is still starting\"}\n", "")
    );
    assert!(server.request().starts_with("GET /readyz HTTP/1.1\r\n"));
}

#[test]
fn in_the_sidecars_container_its_address_is_found_automatically() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let server = OneAnswerServer::unix(&folder.path().join("b.sock"), "200 OK", LEADING);
    let listeners = format!("{},127.0.0.1:1", server.address);
    assert_eq!(run_with(&["probe", "leader"], &[("BELLWETHER_HTTP", &listeners)]).code, Some(0));
    assert!(server.request().contains("host: localhost\r\n"));
}

#[test]
fn resign_reports_the_result() {
    let accepted = r#"{"resigning":true,"identity":"web-0","term":7,"cooldown_ms":90000}"#;
    let server = OneAnswerServer::http("202 Accepted", accepted);
    assert_eq!(
        say(&["resign", "--cooldown", "1m30s", "--api", &server.address]),
        said(
            0,
            "web-0 stands down: it responds with 503, and releases the lock when its earlier responses have \
             expired and its work has stopped. It then lets other replicas go first for 1m30s. If no other candidate \
             takes the lock within a second, it leads again\n",
            ""
        )
    );
    assert!(server.request().starts_with("POST /resign?cooldown=90000ms HTTP/1.1\r\n"));

    let server = OneAnswerServer::http("409 Conflict", r#"{"error":"web-1 does not lead: web-0 holds the lock"}"#);
    assert_eq!(say(&["resign", "--api", &server.address]), said(1, "", "web-1 does not lead: web-0 holds the lock\n"));
    assert!(server.request().starts_with("POST /resign?cooldown=30000ms HTTP/1.1\r\n"));

    let server = OneAnswerServer::http("403 Forbidden", r#"{"error":"only from loopback\u001b[2J"}"#);
    let expected = format!("http://{} refused with 403 Forbidden: only from loopback\\u{{1b}}[2J\n", server.address);
    assert_eq!(say(&["resign", "--api", &server.address]), said(2, "", &expected));
}

fn status_body() -> Value {
    let mut body: Value = serde_json::from_str(STANDING_BY).expect("the example is JSON");
    body["since"] = json!("2999-01-01T00:00:00Z");
    body["not_leading"] = json!("web-0 holds the lock");
    body["candidates_total"] = json!(3);
    body["candidates"] = json!([
        {"identity": "web-0", "epoch": 0, "registered_at": "2999-01-01T00:00:00Z", "leading_since": null},
        {"identity": "web-1", "epoch": null, "registered_at": null, "leading_since": null},
        {"identity": "web-2", "something": "newer"},
    ]);
    body["timings"] = json!({"lease_ttl_ms": 15000});
    body
}

/// The table that `bellwether status` prints for this answer of a sidecar.
fn table_of(body: &Value) -> String {
    let server = OneAnswerServer::http("200 OK", &body.to_string());
    let CommandOutput { code, out, err } = say(&["status", "--api", &server.address]);
    assert_eq!((code, err.as_str()), (Some(0), ""));
    out
}

#[test]
fn status_as_json_has_the_same_shape_wherever_it_comes_from() {
    let server = OneAnswerServer::http("200 OK", &status_body().to_string());
    let CommandOutput { code, out, .. } = say(&["status", "--output", "json", "--api", &server.address]);
    assert_eq!(code, Some(0));
    let told: Value = serde_json::from_str(&out).expect("the output is JSON");
    // This server responds only to the first request.
    let unchecked = told["notes"][1].as_str().filter(|note| note.contains("were not checked: "));
    assert_eq!(
        told,
        json!({
            "election": "default/web",
            "leader": {"identity": "web-0", "epoch": 0, "term": 48213, "lease_remaining_s": null},
            "work": "unknown",
            "since": "2999-01-01T00:00:00Z",
            "told_by": {
                "kind": "sidecar", "address": format!("http://{}", server.address), "identity": "web-1", "part": null,
                "state": "standby", "etcd": "connected", "not_leading": "web-0 holds the lock",
            },
            "notes": ["it is not known whether the holder of the lock is alive", unchecked],
            "candidates": [
                {"identity": "web-0", "role": "leader", "registered_at": "2999-01-01T00:00:00Z"},
                {"identity": "web-1", "role": "heir", "registered_at": null},
                {"identity": "web-2", "role": "standby", "registered_at": null},
            ],
            "candidates_total": 3,
        })
    );
}

#[test]
fn status_ignores_what_a_newer_sidecar_changes() {
    let mut body = json!({
        "name": "web-0", "identity": "web-0", "election": "default/web", "leading": true, "state": "leading", "epoch": 0,
        "term": 7, "valid_for_ms": 0, "since": "a", "etcd": "connected", "version": "1", "part": "candidate",
        "not_leading": null, "not_leading_reason": null, "candidates_total": 1, "jeopardy_episodes": 0,
        "candidates": [{"identity": "web-0", "epoch": 0, "registered_at": "a", "leading_since": "a"}],
        "recent_terms": [{"name": "web-0", "epoch": 0, "term": 7, "seen_at": "a"}],
        "timings": {
            "lease_ttl_ms": 15000, "keepalive_interval_ms": 3000, "attempt_timeout_ms": 1000, "safety_margin_ms": 2000,
            "reconnect_window_ms": 5000, "answer_validity_ms": 1000, "drain_timeout_ms": 5000,
        },
        "endpoints": [{"url": "http://a:2379", "health": "answering", "failed_operation": null, "failure": null, "version": null}],
    });
    let unused = ["/leading", "/valid_for_ms", "/version", "/jeopardy_episodes"];
    for field in unused.into_iter().chain(["/candidates/0/epoch", "/endpoints/0/version"]) {
        *body.pointer_mut(field).expect("the body has this field") = json!(["another type"]);
    }
    for field in ["/state", "/etcd", "/part", "/not_leading_reason", "/endpoints/0/health"] {
        *body.pointer_mut(field).expect("the body has this field") = json!("newer");
    }
    body["something"] = json!("newer");
    assert!(table_of(&body).contains("\nLeader    web-0, term 7, epoch 0\n"));
}

#[test]
fn an_observer_is_not_called_the_heir() {
    let mut body = status_body();
    for reason in ["app_unhealthy", "app_starting", "never_leads"] {
        body["not_leading_reason"] = json!(reason);
        let out = table_of(&body);
        assert!(out.contains("\nweb-1      left    -\n") && out.contains("\nweb-2      heir    -\n"), "{out}");
    }
}

#[test]
fn without_etcd_status_names_no_leader_and_no_heir() {
    let mut body = status_body();
    (body["etcd"], body["name"]) = (json!("unreachable"), json!(""));
    let out = table_of(&body);
    assert!(out.contains("\nLeader    unknown\n"), "{out}");
    assert!(out.contains("\nNote      this sidecar cannot use etcd"), "{out}");
    assert_eq!(out.matches("  unknown  ").count(), 3, "{out}");
}

#[test]
fn only_a_leader_that_is_alive_and_working_is_enough_if_one_is_required() {
    let nobody = STANDING_BY.replace(r#""name":"web-0""#, r#""name":"""#);
    let mut leading = status_body();
    (leading["identity"], leading["state"]) = (json!("web-0"), json!("leading"));
    let (working, unchecked) = (leading.to_string(), status_body().to_string());
    leading["worker"] = json!("command_failing");
    for (body, required, code) in [
        (&nobody, "true", 1),
        (&nobody, "false", 0),
        (&working, "true", 0),
        (&leading.to_string(), "true", 1),
        // This server responds only once, so the standby does not read its store.
        (&unchecked, "true", 1),
    ] {
        let server = OneAnswerServer::http("200 OK", body);
        let CommandOutput { code: ended, out, err } =
            say(&["status", &format!("--require-leader={required}"), "--api", &server.address]);
        assert_eq!((ended, err.as_str()), (Some(code), ""), "{required}: {out}");
        assert!(out.contains("\nLeader "), "the leader is reported in any case: {out}");
    }
}

#[test]
fn without_a_sidecar_the_variables_of_a_store_lead_to_advice() -> anyhow::Result<()> {
    let api = format!("http://{}", support::ports::free_loopback_address()?);
    let said = run_with(&["status"], &[("BELLWETHER_API", &api), ("BELLWETHER_LOCK", "file")]).err;
    assert!(said.ends_with("that BELLWETHER_LOCK names instead, add --from store\n"), "{said}");
    Ok(())
}

#[test]
fn the_start_of_a_lead_is_the_time_that_the_leader_reports() {
    let mut body = status_body();
    body["candidates"][0]["leading_since"] = json!("2998-01-01T00:00:00Z");
    let out = table_of(&body);
    assert!(out.contains("\nSince     2998-01-01T00:00:00Z\n"), "{out}");
}

#[test]
fn status_shows_how_each_term_ended_and_for_how_long_nobody_led() {
    let mut body = status_body();
    body["recent_terms"] = json!([
        {"name": "web-0", "term": 48213, "seen_at": "d", "ended": null},
        {"name": "web-1", "term": 9, "seen_at": "c", "ended": "expired", "leaderless_min_ms": 6, "leaderless_max_ms": 15010},
        {"name": "web-2", "term": 5, "seen_at": "b", "ended": "released", "leaderless_min_ms": 8, "leaderless_max_ms": 8},
        {"name": "web-0", "term": 3, "seen_at": "a"},
    ]);
    let (out, history) = (
        table_of(&body),
        "TERM   LEADER  FIRST SEEN  ENDED     THEN NO LEADER FOR\n\
         48213  web-0   d           -         -\n\
         9      web-1   c           expired   up to 15.0s\n\
         5      web-2   b           released  8ms\n\
         3      web-0   a           unknown   unknown\n",
    );
    assert!(out.ends_with(history), "{out}");
}

#[test]
fn version_is_also_a_subcommand() {
    assert_eq!(say(&["version"]), said(0, &format!("bellwether {}\n", env!("CARGO_PKG_VERSION")), ""));
}

#[test]
fn status_names_the_endpoint_that_fails() {
    let mut body = status_body();
    body["endpoints"] = json!([
        {"url": "http://a:2379", "health": "answering", "failed_operation": null, "failure": null, "version": "3.6.9"},
        {"url": "http://b:2379", "health": "failing", "failed_operation": "grant", "failure": "tls", "version": null},
        {"url": "http://c:2379", "health": "refused"},
    ]);
    let out = table_of(&body);
    assert!(!out.contains("http://a:2379"), "{out}");
    assert!(out.contains("\nNote      endpoint http://b:2379 fails: tls at grant;"), "{out}");
    assert!(out.contains("\nNote      endpoint http://c:2379 leads to another etcd than the others"), "{out}");
}

#[test]
fn endpoints_in_the_environment_alone_do_not_turn_status_to_etcd() {
    let server = OneAnswerServer::http("200 OK", &status_body().to_string());
    let environment =
        [("BELLWETHER_ETCD_ENDPOINTS", "http://127.0.0.1:1"), ("BELLWETHER_API", server.address.as_str())];
    assert_eq!(run_with(&["status"], &environment).code, Some(0));

    let said = run_with(&["status", "--from", "etcd", "--election", "web"], &environment);
    assert_eq!(said.code, Some(2));
    assert!(said.err.starts_with("no answer: no etcd endpoint answered: http://127.0.0.1:1: "), "{}", said.err);
}

#[test]
fn client_commands_report_all_errors_at_once() {
    let CommandOutput { code, out, err } =
        say(&["status", "--output", "xml", "--api", "https://localhost:4040", "--timeout", "5"]);
    assert_eq!((code, out.as_str()), (Some(64), ""));
    let expected = [
        "error: --output: \"xml\" is unknown; choose one of table, json",
        "error: --api: \"https://localhost:4040\" is https, which the local API does not support; write http://",
        "error: --timeout: \"5\" has no unit; write 5s for seconds or 5ms for milliseconds",
        "See bellwether status --help.",
    ];
    assert_eq!(err.lines().collect::<Vec<_>>(), expected);
    let CommandOutput { code, err, .. } = say(&["resign", "--cooldown", "2h"]);
    assert_eq!(code, Some(64));
    assert!(err.starts_with("error: --cooldown: \"2h\" is longer than 1h\n"), "{err}");
    let CommandOutput { code, err, .. } = say(&["status", "--api", ":1", "--etcd-endpoints", "http://localhost:2379"]);
    assert_eq!(code, Some(64));
    assert!(err.starts_with("error: --api: is set, and so is --etcd-endpoints; keep one of them\n"), "{err}");
}

#[test]
fn every_command_names_a_misspelt_variable() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let api = format!("unix:{}", folder.path().join("nobody.sock").display());
    let environment = [("BELLWETHER_TIME_ZONE", "Europe/Berlin"), ("BELLWETHER_API", &api)];
    for line in ["once report --forget", "once report", "status", "resign", "probe leader", "run", "exec -- true"] {
        let CommandOutput { err, .. } = run_with(&line.split(' ').collect::<Vec<_>>(), &environment);
        assert_eq!(err.matches("did you mean BELLWETHER_TIMEZONE?").count(), 1, "{line}: {err}");
    }
}

#[test]
fn status_and_probe_name_a_typed_flag_that_has_no_effect() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let nobody = format!("unix:{}", folder.path().join("nobody.sock").display());
    let environment = [("BELLWETHER_API", nobody.as_str()), ("BELLWETHER_TELEMETRY", &nobody)];
    for (command, flag, value, code) in [
        (&["status"][..], "--lock-key", "/web", 64),
        (&["status"], "--etcd-user", "web", 64),
        (&["status", "--from", "etcd"], "--api", &nobody, 64),
        (&["probe", "livez"], "--api", &nobody, 2),
        (&["probe", "readyz"], "--identity", "web-0", 2),
        (&["probe", "readyz"], "--valid-for", "1s", 2),
        (&["probe", "leader"], "--telemetry", &nobody, 2),
    ] {
        let said = run_with(&[command, &[flag, value]].concat(), &environment);
        assert!(said.code == Some(code) && said.err.contains(&format!("{flag}: has no effect")), "{said:?}");
        assert_eq!(said.err.matches("has no effect").count(), 1, "{said:?}");
    }
}
