//! Faults in settings. All of them are collected. Each names the setting, the cause and the fix.

use std::borrow::Cow;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::text::{has_comment, surrounding_characters};
use crate::files::FileFault;
use crate::input::{Sources, clean, parse_duration, redacted};

/// One fault, as a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigFault {
    sentence: String,
    is_temporary: bool,
}

impl ConfigFault {
    /// Whether the same settings may work at the next start, because a file may have arrived by then.
    #[must_use]
    pub const fn is_temporary(&self) -> bool {
        self.is_temporary
    }
}

impl fmt::Display for ConfigFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sentence.fmt(f)
    }
}

impl std::error::Error for ConfigFault {}

/// Why a text is not a valid value, as a phrase that follows the quoted text: `has no port; write for example …`.
pub type FaultPhrase = Cow<'static, str>;

/// One of the functions of [`super::names`].
pub type NameCheck = fn(&str) -> Result<(), FaultPhrase>;

/// Stands for a fault that was already added to [`Faults`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AlreadyReported;

/// Reads settings, and collects the faults in them. [`Faults::finish`] fails after any fault, so the parser of an
/// optional setting may return `None` both when it is not set and when it is wrong.
pub struct Faults {
    sources: Sources,
    list: Vec<ConfigFault>,
    warnings: Vec<String>,
}

impl Faults {
    /// No faults yet.
    pub fn new(sources: &Sources) -> Self {
        Self { sources: sources.clone(), list: Vec::new(), warnings: Vec::new() }
    }

    /// Adds a fault that the values of `flags` caused. The variables that set these flags are named at the end.
    pub fn push(&mut self, flags: &[&str], sentence: impl Into<String>) {
        self.add(flags, sentence.into(), false);
    }

    fn add(&mut self, flags: &[&str], mut sentence: String, is_temporary: bool) {
        let set_by: Vec<String> = flags.iter().filter_map(|flag| self.sources.variable_of(flag)).collect();
        if !set_by.is_empty() {
            sentence = format!("{sentence} (set by {})", set_by.join(", "));
        }
        let fault = ConfigFault { sentence, is_temporary };
        // The pod's label and a lock on a Lease use the same settings, and both check them.
        if !self.list.contains(&fault) {
            self.list.push(fault);
        }
    }

    /// Adds a warning about settings that are allowed.
    pub fn warn(&mut self, sentence: String) {
        self.warnings.push(sentence);
    }

    /// Removes the warnings, and returns them.
    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    /// The variable that set this flag, if one did.
    pub fn variable_of(&self, flag: &str) -> Option<String> {
        self.sources.variable_of(flag)
    }

    /// The value of a flag if it is on the command line.
    pub fn typed<'b>(&self, flag: &str, given: Option<&'b String>) -> Option<&'b str> {
        self.value(flag, given).filter(|_| self.variable_of(flag).is_none())
    }

    /// Adds a fault if the flag is on the command line. A variable may be meant for another command.
    pub fn refuse_if_typed(&mut self, flag: &str, given: Option<&String>, why: &str) {
        if self.typed(flag, given).is_some() {
            self.push(&[], format!("{flag}: {why}"));
        }
    }

    /// Notes that a variable or flag with another name set this flag.
    pub fn set_by(&mut self, flag: &str, variable: &str) {
        self.sources.add(flag, variable);
    }

    /// Adds a fault if the first of `flags` is set. The others are the flags that it contradicts.
    pub fn refuse_if_set(&mut self, flags: &[&str], given: Option<&String>, why: &str) {
        if self.value(flags[0], given).is_some() {
            self.push(flags, format!("{}: {why}", flags[0]));
        }
    }

    /// Adds a fault about the value of a flag.
    pub fn refuse(&mut self, flag: &str, value: &str, why: &str) -> AlreadyReported {
        self.push(&[flag], format!("{flag}: {} {why}", redacted(value)));
        AlreadyReported
    }

    /// Adds a fault: a required flag is missing.
    pub fn missing(&mut self, flag: &str, hint: &str) {
        self.push(&[], format!("{flag}: is missing; {hint}"));
    }

    /// Adds a fault: the two flags exclude each other.
    pub fn push_conflict(&mut self, one: &str, other: &str) {
        self.push(&[one, other], format!("{one}: is set, and so is {other}; keep one of them"));
    }

    /// The value of a flag, cleaned as [`super::text`] describes; `None`: not set.
    pub fn value<'b>(&self, flag: &str, given: Option<&'b String>) -> Option<&'b str> {
        self.unless_unset(flag, clean(given?))
    }

    /// The values of a flag that can be repeated.
    pub fn values<'b>(&self, flag: &str, given: &'b [String]) -> Vec<&'b str> {
        given.iter().filter_map(|text| self.value(flag, Some(text))).collect()
    }

    /// The value of a flag, unchanged. In a command every character may matter.
    pub fn raw_value<'b>(&self, flag: &str, given: Option<&'b String>) -> Option<&'b str> {
        self.unless_unset(flag, given?)
    }

    /// An empty environment variable counts as not set, but an empty flag does not.
    fn unless_unset<'b>(&self, flag: &str, text: &'b str) -> Option<&'b str> {
        (!text.is_empty() || self.variable_of(flag).is_none()).then_some(text)
    }

    /// The path that a flag names; `None`: not set.
    pub fn path(&self, flag: &str, given: Option<&String>) -> Option<PathBuf> {
        self.value(flag, given).map(PathBuf::from)
    }

    /// The result of reading the file that a flag names; `None`: a fault was added.
    pub fn file<T>(&mut self, flag: &str, path: &Path, read: Result<T, FileFault>) -> Option<T> {
        let path = path.to_string_lossy();
        let refuse = |fault: FileFault| {
            let fault = if path.contains("-----BEGIN") {
                FileFault::whole("is the content of a file; give the file's path")
            } else if path.is_empty() {
                FileFault::whole("is empty; give the file's path")
            } else {
                fault
            };
            self.add(&[flag], format!("{flag}: {} {fault}", redacted(&path)), fault.is_temporary());
        };
        read.map_err(refuse).ok()
    }

    /// The parsed value; `None`: a fault was added.
    pub fn parsed<T>(
        &mut self,
        flag: &str,
        value: &str,
        parse: impl FnOnce(&str) -> Result<T, FaultPhrase>,
    ) -> Option<T> {
        parse(value).map_err(|why| self.refuse(flag, value, &why)).ok()
    }

    /// The parsed value, or the default if the flag is not set; `None`: a fault was added.
    pub fn parsed_or<T>(
        &mut self,
        flag: &str,
        given: Option<&String>,
        default: T,
        parse: impl FnOnce(&str) -> Result<T, FaultPhrase>,
    ) -> Option<T> {
        let Some(value) = self.value(flag, given) else { return Some(default) };
        self.parsed(flag, value, parse)
    }

    /// The value if it passes `check`; `None`: a fault was added.
    pub fn name(&mut self, flag: &str, value: &str, check: NameCheck) -> Option<String> {
        self.parsed(flag, value, check).map(|()| value.to_owned())
    }

    /// The host name as the default of a flag, if it passes `check`; `None`: a fault was added.
    pub fn host_name(&mut self, flag: &str, name: &str, check: NameCheck) -> Option<String> {
        if let Err(why) = check(name) {
            self.push(&[], format!("{flag}: is missing, and the host name {name:?}, its default, {why}; set {flag}"));
            return None;
        }
        Some(name.to_owned())
    }

    /// A setting that identifies the lock. Extra characters around it are refused and not removed: another program, or
    /// an older release, would keep them, and two replicas would contend for two locks.
    ///
    /// # Errors
    /// A fault was added.
    pub fn name_of_lock(
        &mut self,
        flag: &str,
        given: Option<&String>,
        check: NameCheck,
    ) -> Result<Option<String>, AlreadyReported> {
        let Some(value) = self.raw_value(flag, given) else { return Ok(None) };
        if has_comment(value) {
            let why = "has a comment, which some sources keep (systemd, docker --env-file) and a shell removes: two \
                       replicas would contend for two locks; put the comment on its own line";
            return Err(self.refuse(flag, value, why));
        }
        if let Some(what) = surrounding_characters(value) {
            return Err(self.refuse(
                flag,
                value,
                &format!(
                    "has {what} around it, which some sources keep (docker --env-file, a Secret made from a file) and \
                     others remove: two replicas would contend for two locks; write the value without it"
                ),
            ));
        }
        self.name(flag, value, check).map(Some).ok_or(AlreadyReported)
    }

    /// The duration, or the default; `None`: a fault was added.
    pub fn duration(&mut self, flag: &str, given: Option<&String>, default: Duration) -> Option<Duration> {
        self.parsed_or(flag, given, default, parse_duration)
    }

    /// The duration if it is set; `Err`: a fault was added.
    pub fn duration_if_set(&mut self, flag: &str, given: Option<&String>) -> Option<Result<Duration, AlreadyReported>> {
        let text = self.value(flag, given)?;
        Some(self.parsed(flag, text, parse_duration).ok_or(AlreadyReported))
    }

    /// The meaning of one of the `known` words, or the default.
    pub fn choice<T: Copy>(
        &mut self,
        flag: &str,
        given: Option<&String>,
        known: &[(&str, T)],
        default: T,
    ) -> Option<T> {
        self.parsed_or(flag, given, default, |value| {
            let found = known.iter().find(|(word, _)| *word == value).map(|(_, meaning)| *meaning);
            let words: Vec<&str> = known.iter().map(|(word, _)| *word).collect();
            found.ok_or_else(|| format!("is unknown; choose one of {}", words.join(", ")).into())
        })
    }

    /// `--flag`, `--flag=true` or `--flag=false`.
    pub fn switch(&mut self, flag: &str, given: Option<&String>) -> Option<bool> {
        self.choice(flag, given, &[("true", true), ("false", false)], false)
    }

    /// Returns `all`, unless there is a fault.
    ///
    /// # Errors
    /// Every fault.
    pub fn finish<T>(self, all: Option<T>) -> Result<T, Vec<ConfigFault>> {
        match all {
            Some(all) if self.list.is_empty() => Ok(all),
            Some(_) | None => {
                assert!(!self.list.is_empty(), "a setting is only missing when its fault is on the list");
                Err(self.list)
            }
        }
    }
}

/// A flag, and its value if it is set.
pub type GivenFlag<'a> = (&'static str, Option<&'a String>);
