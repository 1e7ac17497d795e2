//! `bellwether status`.

use anyhow::Result;
use support::Sidecar;

use crate::fixture::{Election, LONG_LEASE, run};

#[test]
fn status_shows_the_record_and_refuses_a_sidecar_of_another_election() -> Result<()> {
    let election = Election::new()?;
    let (one, _) = Sidecar::start_leader(&election.candidate("one").with(&LONG_LEASE))?;
    let (record, api) = (election.record().display().to_string(), format!("http://{}", one.http()));
    assert!(one.wait_for_log("campaigning")?.contains(&record));
    let status =
        |flags: &[&str]| run(support::program(), &[&["status", "--timeout", "1m", "--api", &api], flags].concat());
    let (code, table) = status(&["--lock", "file", "--election", "test"])?;
    assert!(code == Some(0) && table.contains(&format!("Record    {record}\n")), "{table}");
    assert!(table.contains("(leading, store connected)"), "{table}");
    let json: serde_json::Value = serde_json::from_str(&status(&["--output", "json"])?.1)?;
    assert_eq!((json["lock"].as_str(), json["record"].as_str()), (Some("file"), Some(record.as_str())));
    for (flags, why) in [
        (&["--lock", "file", "--election", "web"][..], "is in the election default/test"),
        (&["--lock", "postgres"], "has another kind of store"),
        (&["--lock", "lease"], "has another kind of store"),
        (&["--election", "web"], "does not have --election web"),
        (&["--namespace", "shop"], "does not have --namespace shop"),
    ] {
        let (code, said) = status(flags)?;
        assert!(code == Some(2) && said.contains(why), "{said}");
    }
    Ok(())
}

#[test]
fn status_says_what_it_cannot_read_and_lists_no_file_of_another_program() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().to_str().expect("the path is text");
    let status =
        |flags: &[&str]| run(support::program(), &[&["status", "--timeout", "1m", "--lock-dir", path], flags].concat());
    std::fs::write(folder.path().join("package.lock.json"), r#"{"version": 3}"#)?;
    assert_eq!(
        status(&["--all"])?,
        (Some(0), "The store has no elections. An election without any entry in the store cannot be listed.\n".into())
    );
    std::fs::write(folder.path().join("default.web@damaged.json"), "junk")?;
    std::fs::create_dir(folder.path().join("default.web@no_file.json"))?;
    let (_, said) = status(&["--election", "web"])?;
    assert!(said.contains("job damaged cannot be read") && said.contains("job no_file cannot be read"), "{said}");
    assert!(!said.contains("no entry"), "{said}");
    Ok(())
}

#[test]
fn a_list_that_is_cut_does_not_show_that_all_elections_have_leaders() -> Result<()> {
    let election = Election::new()?;
    let _leader = Sidecar::start_leader(&election.candidate("one").with(&LONG_LEASE))?;
    let (record, copies) = (std::fs::read(election.record())?, tempfile::tempdir()?);
    let path = copies.path().to_str().expect("the path is text");
    for (names, code) in [(0..1000, 0), (1000..1001, 1)] {
        names.into_iter().try_for_each(|name| std::fs::write(copies.path().join(format!("a.{name}.json")), &record))?;
        let (found, said) =
            run(support::program(), &["status", "--timeout", "1m", "--all", "--require-leader", "--lock-dir", path])?;
        assert_eq!((found, said.contains("the list is cut")), (Some(code), code == 1));
    }
    Ok(())
}

#[test]
fn with_only_the_kind_of_lock_the_store_answers_if_no_sidecar_does() -> Result<()> {
    let election = Election::new()?;
    let _leader = Sidecar::start_leader(&election.candidate("one").with(&LONG_LEASE))?;
    let folder = format!("BELLWETHER_LOCK_DIR={}", election.record().parent().expect("it is a file").display());
    let status = [
        "BELLWETHER_API=unix:/nonexistent",
        &folder,
        support::program(),
        "status",
        "--timeout",
        "1m",
        "--lock",
        "file",
    ];
    for (name, code, text) in [("test", 0, "Leader    one"), ("typo", 2, "default/typo has no entry")] {
        let (found, said) = run("env", &[&status[..], &["--election", name]].concat())?;
        assert!(found == Some(code) && said.contains(text), "{said}");
    }
    Ok(())
}
