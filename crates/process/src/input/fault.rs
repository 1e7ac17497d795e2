//! Faults in settings. All of them are collected. Each names the setting, the cause and the fix.

use std::fmt;
use std::path::Path;

use super::text::FaultPhrase;
use crate::files::FileFault;
use crate::input::{Flag, Setting, VARIABLE_PREFIX, VariableNames, printable, redacted, variable};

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

/// One of the functions of [`super::names`].
pub type NameCheck = fn(&str) -> Result<(), FaultPhrase>;

/// Stands for a fault that was already added to [`Faults`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AlreadyReported;

/// Reads settings, and collects the faults in them. [`Faults::finish`] fails after any fault, so the parser of an
/// optional setting may return `None` both when it is not set and when it is wrong.
#[derive(Default)]
pub struct Faults {
    list: Vec<ConfigFault>,
    warnings: Vec<String>,
    last_warnings: Vec<String>,
}

impl Faults {
    /// Adds a fault that the values of `flags` caused. The variables that set these flags are named at the end.
    pub fn push(&mut self, flags: &[&Setting], sentence: impl Into<String>) {
        self.add(flags, sentence.into(), false);
    }

    fn add(&mut self, flags: &[&Setting], mut sentence: String, is_temporary: bool) {
        let set_by: Vec<&str> = flags.iter().filter_map(|flag| flag.origin()).collect();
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

    /// Adds a warning that is logged after all others, except those that were added in this way before it.
    pub fn warn_last(&mut self, sentence: String) {
        self.last_warnings.insert(0, sentence);
    }

    /// Removes the warnings, and returns them.
    pub fn take_warnings(&mut self) -> Vec<String> {
        self.warnings.drain(..).chain(self.last_warnings.drain(..)).collect()
    }

    /// Adds a fault of the first of `flags`. The others are the flags that it contradicts.
    pub fn refuse(&mut self, flags: &[&Setting], why: &str) {
        self.push(flags, format!("{}: {why}", flags[0]));
    }

    /// The same, if the first of `flags` is set.
    pub fn refuse_if_set(&mut self, flags: &[&Setting], why: &str) {
        if flags[0].is_set() {
            self.refuse(flags, why);
        }
    }

    /// Adds a fault if the flag is on the command line. A variable may be meant for another command.
    pub fn refuse_if_typed(&mut self, flag: &Setting, why: &str) {
        if flag.is_typed() {
            self.refuse(&[flag], why);
        }
    }

    /// Adds a fault that shows the value of a flag.
    pub fn refuse_value(&mut self, flag: &Setting, value: &str, why: &str) {
        self.refuse(&[flag], &format!("{} {why}", redacted(value)));
    }

    /// Adds a fault: a required flag is missing.
    pub fn missing(&mut self, flag: &Setting, hint: &str) {
        self.push(&[], format!("{flag}: is missing; {hint}"));
    }

    /// Adds a fault for each variable that is a near miss of the flag or of one of its other names, if the flag is not set.
    /// This is for the flags that decide which lock is used, where the default would give a second leader.
    pub fn refuse_near_misses(&mut self, flag: &Setting, aliases: &[&str], variables: &VariableNames) {
        let own = variable(flag.name());
        let names = aliases.iter().copied().chain([flag.name()]);
        for near_miss in names.flat_map(|name| variables.like(VARIABLE_PREFIX, name)) {
            if !flag.is_set() && near_miss != own {
                let why = format!(
                    "is set, but {own} is not, so this process could disagree with the other replicas on the lock; rename \
                     the variable if their {flag} has its value, and unset it if they have no {flag} either"
                );
                self.push(&[], format!("{}: {why}", printable(near_miss)));
            }
        }
    }

    /// Adds a fault: the two flags exclude each other.
    pub fn push_conflict(&mut self, one: &Setting, other: &Setting) {
        self.refuse(&[one, other], &format!("is set, and so is {other}; keep one of them"));
    }

    /// The result of reading the file that a flag names; `None`: a fault was added.
    pub fn file<T>(&mut self, flag: &Setting, path: &Path, read: Result<T, FileFault>) -> Option<T> {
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

    /// The value of a flag, if it is set.
    ///
    /// # Errors
    /// A fault was added.
    pub fn read<T>(&mut self, flag: &Flag<T>) -> Result<Option<T>, AlreadyReported> {
        let text = if flag.is_exact { flag.exact_text() } else { flag.text() };
        text.map(|text| self.read_item(flag, text).ok_or(AlreadyReported)).transpose()
    }

    /// The value of a flag, or the default if it is not set; `None`: a fault was added.
    pub fn read_or<T>(&mut self, flag: &Flag<T>, default: T) -> Option<T> {
        self.read(flag).ok().map(|value| value.unwrap_or(default))
    }

    /// The value of a flag, or else of the host name; `None`: a fault was added.
    pub fn read_or_host_name<T>(&mut self, flag: &Flag<T>, name: &str) -> Option<T> {
        let refusal = |why| format!("{flag}: is missing, and the host name {name:?}, its default, {why}; set {flag}");
        self.read(flag).ok()?.or_else(|| (flag.parser)(name).map_err(|why| self.push(&[], refusal(why))).ok())
    }

    /// The value of one item in the text of a flag; `None`: a fault was added.
    pub fn read_item<T>(&mut self, flag: &Flag<T>, text: &str) -> Option<T> {
        self.parsed(flag, text, &*flag.parser)
    }

    /// The value of a text whose parser depends on other settings; `None`: a fault was added.
    pub fn parsed<T>(
        &mut self,
        flag: &Setting,
        text: &str,
        parse: impl FnOnce(&str) -> Result<T, FaultPhrase>,
    ) -> Option<T> {
        parse(text).map_err(|why| self.refuse_value(flag, text, &why)).ok()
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
