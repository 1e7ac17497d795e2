//! A flag after the command line was read: its name, its text, and where that came from.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::sync::Arc;

use super::{FaultPhrase, clean};

pub(super) type Parser<T> = Arc<dyn Fn(&str) -> Result<T, FaultPhrase> + Send + Sync>;

/// A flag whose value is a `T`. [`Faults`](super::Faults) parses it, so that all faults are reported at once.
pub struct Flag<T> {
    pub(super) setting: Setting,
    pub(super) parser: Parser<T>,
    /// The parser gets the text as it was given, not cleaned.
    pub(super) is_exact: bool,
}

/// A flag of any type, set or not. It is displayed as its name.
#[derive(Clone, PartialEq, Eq)]
pub struct Setting {
    pub(super) name: String,
    /// Several, if the flag is repeated.
    pub(super) texts: Vec<String>,
    pub(super) origin: Option<String>,
}

impl Setting {
    /// One that is not set. With this, a fault can also name something that is no flag, such as `PGPASSFILE`.
    pub fn named(name: impl Into<String>) -> Self {
        Self { name: name.into(), texts: Vec::new(), origin: None }
    }

    /// For example `--lease-ttl`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The variable or the other flag that gave the text, even an empty one. `None`: the command line, or nothing.
    pub fn origin(&self) -> Option<&str> {
        self.origin.as_deref()
    }

    /// The text, cleaned as [`clean`] does; `None`: not set.
    pub fn text(&self) -> Option<&str> {
        self.texts().next()
    }

    /// The texts of a flag that can be repeated.
    pub fn texts(&self) -> impl Iterator<Item = &str> {
        self.texts.iter().map(|text| clean(text)).filter(|text| self.counts(text))
    }

    /// The text, unchanged. In a command every character may matter.
    pub fn exact_text(&self) -> Option<&str> {
        self.texts.first().map(String::as_str).filter(|text| self.counts(text))
    }

    /// An empty environment variable counts as not set, but an empty flag does not.
    fn counts(&self, text: &str) -> bool {
        !text.is_empty() || self.origin.is_none()
    }

    /// The text, if it is on the command line.
    pub fn typed(&self) -> Option<&str> {
        self.text().filter(|_| self.origin.is_none())
    }

    /// Whether it has a text, valid or not.
    pub fn is_set(&self) -> bool {
        self.text().is_some()
    }

    /// Whether it is on the command line.
    pub fn is_typed(&self) -> bool {
        self.typed().is_some()
    }

    /// Replaces the text, and keeps its origin.
    pub fn set(&mut self, text: &str) {
        self.texts = vec![text.to_owned()];
    }

    /// Takes the text of a variable or of another flag.
    pub fn set_by(&mut self, origin: &str, text: &str) {
        self.set(text);
        self.origin = Some(origin.to_owned());
    }

    /// Drops the text.
    pub fn unset(&mut self) {
        self.texts.clear();
    }
}

impl Flag<PathBuf> {
    /// `None`: not set. Every text is a path, so there is no fault.
    pub fn path(&self) -> Option<PathBuf> {
        self.text().map(PathBuf::from)
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name.fmt(f)
    }
}

/// It leaves out the text, because any flag may have got a password.
impl fmt::Debug for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct(&self.name).field("is_set", &self.is_set()).field("origin", &self.origin).finish_non_exhaustive()
    }
}

impl<T> fmt::Display for Flag<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.setting, f)
    }
}

impl<T> fmt::Debug for Flag<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.setting, f)
    }
}

impl<T> Clone for Flag<T> {
    fn clone(&self) -> Self {
        Self { setting: self.setting.clone(), parser: Arc::clone(&self.parser), is_exact: self.is_exact }
    }
}

impl<T> Deref for Flag<T> {
    type Target = Setting;

    fn deref(&self) -> &Setting {
        &self.setting
    }
}

impl<T> DerefMut for Flag<T> {
    fn deref_mut(&mut self) -> &mut Setting {
        &mut self.setting
    }
}
