//! The names of an election's files. No namespace contains `.`, and no namespace, election or job contains `@`, `+` or
//! `=`. So each name has only one meaning.

use bellwether_election::Holder;
use bellwether_jobs::JobName;
use bellwether_process::input::{check_election, check_namespace};
use bellwether_store::ElectionName;

/// The names of one election's files.
#[derive(Clone, Debug)]
pub(super) struct Names {
    /// `<namespace>.<election>`
    stem: String,
}

impl Names {
    pub(super) fn of(election: &ElectionName) -> Self {
        let ElectionName { namespace, name } = election;
        // Some file systems ignore case. So the positions of capital letters follow the name, one bit for each.
        let capitals = name.bytes().rev().fold(0_u64, |bits, byte| bits << 1 | u64::from(byte.is_ascii_uppercase()));
        let stem =
            if capitals == 0 { format!("{namespace}.{name}") } else { format!("{namespace}.{name}={capitals:x}") };
        Self { stem }
    }

    /// The election whose lock or record is in this file.
    pub(super) fn election_in(file: &str) -> Option<ElectionName> {
        let (namespace, name) = file.strip_suffix(".json")?.split(['@', '=']).next()?.split_once('.')?;
        check_namespace(namespace).and(check_election(name)).ok()?;
        let election = ElectionName { namespace: namespace.into(), name: name.into() };
        let names = Self::of(&election);
        (file == names.record() || names.job_in(file).is_some()).then_some(election)
    }

    pub(super) fn record(&self) -> String {
        format!("{}.json", self.stem)
    }

    /// The folder of the named locks.
    pub(super) fn locks(&self) -> String {
        format!("{}.locks", self.stem)
    }

    /// The highest epoch of the named locks.
    pub(super) fn epoch(&self) -> String {
        format!("{}.epoch", self.stem)
    }

    pub(super) fn job(&self, job: &JobName) -> String {
        format!("{}@{job}.json", self.stem)
    }

    pub(super) fn job_in(&self, file: &str) -> Option<JobName> {
        JobName::parse(file.strip_prefix(&self.stem)?.strip_prefix('@')?.strip_suffix(".json")?).ok()
    }

    /// The name has only the random part of the holder, because an identity can be too long for a file name. `None`: no
    /// sidecar wrote this holder.
    pub(super) fn sign_of_life(&self, holder: &Holder) -> Option<String> {
        let (_, id) = holder.as_str().rsplit_once('_')?;
        is_id(id).then(|| format!("{}+{id}.alive", self.stem))
    }

    pub(super) fn is_sign_of_life(&self, file: &str) -> bool {
        has_id_between(file, &self.stem, ".alive")
    }
}

/// A name for the next content of `file`.
pub(super) fn draft_of(file: &str) -> String {
    format!("{file}+{:016x}.new", bellwether_process::random::random())
}

pub(super) fn is_draft_of(name: &str, file: &str) -> bool {
    has_id_between(name, file, ".new")
}

/// A name for the folder that `file` is moved to when it is removed.
pub(super) fn bin_of(file: &str) -> String {
    format!("{file}+{:016x}.old", bellwether_process::random::random())
}

pub(super) fn is_bin_of(name: &str, file: &str) -> bool {
    has_id_between(name, file, ".old")
}

fn has_id_between(name: &str, start: &str, end: &str) -> bool {
    name.strip_prefix(start).and_then(|rest| rest.strip_prefix('+')?.strip_suffix(end)).is_some_and(is_id)
}

fn is_id(text: &str) -> bool {
    text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn names(namespace: &str, name: &str) -> Names {
        Names::of(&ElectionName { namespace: namespace.into(), name: name.into() })
    }

    #[test]
    fn the_names_are_stable() {
        let (web, job) = (names("shop", "Web.1"), JobName::parse("report").expect("the name is valid"));
        assert_eq!((web.record(), web.job(&job)), ("shop.Web.1=1.json".into(), "shop.Web.1=1@report.json".into()));
        let sign = |holder| web.sign_of_life(&Holder::new(holder));
        assert_eq!(sign("a_b_00000000deadbeef").as_deref(), Some("shop.Web.1=1+00000000deadbeef.alive"));
        assert_eq!(sign("a_../../../../../x"), None);
    }

    #[test]
    fn the_longest_names_fit_into_a_file_name() {
        let job = JobName::parse(&"x".repeat(63)).expect("the name is valid");
        assert!(draft_of(&names(job.as_str(), &"X".repeat(63)).job(&job)).len() <= 255);
    }

    #[test]
    fn no_election_takes_the_file_of_another_for_its_own() {
        let all = [("a", "b"), ("a", "B"), ("a", "b.json"), ("a", "b.c"), ("a", "b-c"), ("a-b", "c")];
        let job = JobName::parse("c").expect("the name is valid");
        for (one, other) in all.iter().flat_map(|one| all.iter().map(move |other| (one, other))) {
            let (ours, theirs) = (names(one.0, one.1), names(other.0, other.1));
            let sign = theirs.sign_of_life(&Holder::new("x_00000000deadbeef")).expect("a sidecar wrote the holder");
            let files =
                [draft_of(&theirs.record()), draft_of(&theirs.job(&job)), theirs.record(), theirs.job(&job), sign];
            let found: Vec<_> = files.iter().filter_map(|file| Names::election_in(file)).collect();
            assert_eq!(found, vec![ElectionName { namespace: other.0.into(), name: other.1.into() }; 2]);
            let is_ours = |file: &&String| {
                file.eq_ignore_ascii_case(&ours.record())
                    || ours.job_in(file).is_some()
                    || ours.is_sign_of_life(file)
                    || is_draft_of(file, &ours.record())
                    || is_draft_of(file, &ours.job(&job))
            };
            assert_eq!(files.iter().filter(is_ours).count(), if one == other { 5 } else { 0 }, "{one:?} {other:?}");
        }
    }
}
