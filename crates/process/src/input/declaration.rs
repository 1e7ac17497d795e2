//! How flags are declared: each in one place, with its help and its parser.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches};

use super::flag::Parser;
use super::text::check_surroundings;
use super::{FaultPhrase, Flag, NameCheck, Setting, parse_duration, variable};

/// Declares a struct of flags, which clap can use like one with `#[derive(Args)]`.
///
/// * A field `lease_ttl: Flag<Duration> = Takes::duration()` is `--lease-ttl` and `BELLWETHER_LEASE_TTL`. Its comment
///   is its help, unless [`Takes::with`] sets one.
/// * A field without `=` is another struct of flags.
/// * `under "Heading"` after the struct's name is the heading in the help. Without it, the last heading goes on.
///
/// `Default` gives flags that are not set.
#[macro_export]
macro_rules! flags {
    (
        $(#[$about:meta])*
        pub struct $name:ident $(under $heading:literal)? {
            $($(#[doc = $help:literal])* $field:ident: $type:ty $(= $takes:expr)?,)*
        }
    ) => {
        $(#[$about])*
        #[derive(Clone, Debug)]
        #[allow(missing_docs, reason = "a struct of flags says itself what it is for")]
        #[allow(clippy::doc_markdown, rustdoc::all, reason = "the comments are shown on a terminal")]
        #[allow(clippy::struct_field_names, reason = "the names are those of the flags")]
        pub struct $name {
            $($(#[doc = $help])* pub $field: $type,)*
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $crate::flags!(
                    @if [$($takes.flag(stringify!($field), None))?]
                    else <$type>::default()
                ),)* }
            }
        }

        impl $crate::input::Flags for $name {
            fn settings(&self) -> Vec<&$crate::input::Setting> {
                [$($crate::flags!(@setting self.$field $(, $takes)?)),*].into_iter().flatten().collect()
            }
        }

        impl ::clap::Args for $name {
            fn augment_args(mut command: ::clap::Command) -> ::clap::Command {
                let heading: Option<&'static str> = $crate::flags!(@if [$(Some($heading))?] else None);
                $(
                    if heading.is_some() {
                        command = command.next_help_heading(heading);
                    }
                    command = $crate::flags!(@add command, $field: $type, concat!($($help),*) $(, $takes)?);
                )*
                command
            }

            fn augment_args_for_update(command: ::clap::Command) -> ::clap::Command {
                Self::augment_args(command)
            }
        }

        impl ::clap::FromArgMatches for $name {
            fn from_arg_matches(matches: &::clap::ArgMatches) -> Result<Self, ::clap::Error> {
                Ok(Self { $($field: $crate::flags!(
                    @if [$($takes.flag(stringify!($field), Some(matches)))?]
                    else <$type as ::clap::FromArgMatches>::from_arg_matches(matches)?
                ),)* })
            }

            fn update_from_arg_matches(&mut self, matches: &::clap::ArgMatches) -> Result<(), ::clap::Error> {
                Self::from_arg_matches(matches).map(|flags| *self = flags)
            }
        }
    };
    (@if [] else $otherwise:expr) => { $otherwise };
    (@if [$present:expr] else $otherwise:expr) => { $present };
    (@setting $field:expr) => { None::<&$crate::input::Setting> };
    (@setting $field:expr, $takes:expr) => { Some(&*$field) };
    (@add $command:ident, $field:ident: $type:ty, $help:expr) => { <$type as ::clap::Args>::augment_args($command) };
    (@add $command:ident, $field:ident: $type:ty, $help:expr, $takes:expr) => {
        $command.arg($takes.argument(stringify!($field), $help))
    };
}

/// A struct that [`flags!`] has declared.
pub trait Flags {
    /// Its flags in the order of the help, without those of the structs in it.
    fn settings(&self) -> Vec<&Setting>;
}

/// What a flag takes: how its value is written, and how it becomes a `T`.
#[must_use]
pub struct Takes<T> {
    argument: Arg,
    parser: Parser<T>,
    is_exact: bool,
    has_variable: bool,
}

impl<T> Takes<T> {
    /// A value that the help shows as `<value_name>`.
    pub fn value(
        value_name: &'static str,
        parser: impl Fn(&str) -> Result<T, FaultPhrase> + Send + Sync + 'static,
    ) -> Self {
        let argument = Arg::default().value_name(value_name);
        Self { argument, parser: Arc::new(parser), is_exact: false, has_variable: true }
    }

    /// One of these words, each with its meaning.
    pub fn word(value_name: &'static str, known: impl AsRef<[(&'static str, T)]> + Send + Sync + 'static) -> Self
    where
        T: Copy,
    {
        Self::value(value_name, move |text| {
            let found = known.as_ref().iter().find(|(word, _)| *word == text).map(|(_, meaning)| *meaning);
            let words: Vec<&str> = known.as_ref().iter().map(|(word, _)| *word).collect();
            found.ok_or_else(|| format!("is unknown; choose one of {}", words.join(", ")).into())
        })
    }

    /// Any other property that clap knows.
    pub fn with(self, change: impl FnOnce(Arg) -> Arg) -> Self {
        Self { argument: change(self.argument), ..self }
    }

    /// A second name, without the dashes. The help shows it.
    pub fn alias(self, name: &'static str) -> Self {
        self.with(|it| it.visible_alias(name))
    }

    /// The flag may be given several times.
    pub fn repeated(self) -> Self {
        self.with(|it| it.action(ArgAction::Append))
    }

    /// The help leaves the flag out.
    pub fn hidden(self) -> Self {
        self.with(|it| it.hide(true))
    }

    /// The flag has no variable, because a variable would apply to every call.
    pub fn for_one_call(self) -> Self {
        Self { has_variable: false, ..self }
    }

    #[doc(hidden)]
    pub fn argument(self, field: &'static str, help: &'static str) -> Arg {
        let long = field.replace('_', "-");
        let argument = if self.has_variable { self.argument.env(variable(&long)) } else { self.argument };
        let help = argument.get_help().cloned().unwrap_or_else(|| help.trim().into());
        argument.id(field).long(long).help(help)
    }

    #[doc(hidden)]
    pub fn flag(self, field: &str, matches: Option<&ArgMatches>) -> Flag<T> {
        let mut setting = Setting::named(format!("--{}", field.replace('_', "-")));
        if let Some(matches) = matches
            && let Some(source @ (ValueSource::CommandLine | ValueSource::EnvVariable)) = matches.value_source(field)
        {
            // clap has already refused a text that is not UTF-8.
            setting.texts =
                matches.get_raw(field).into_iter().flatten().map(|it| it.to_string_lossy().into()).collect();
            setting.origin = (source == ValueSource::EnvVariable).then(|| variable(&setting.name));
        }
        Flag { setting, parser: self.parser, is_exact: self.is_exact }
    }
}

impl Takes<String> {
    /// Any text. This is also for a value whose meaning depends on other settings.
    pub fn text(value_name: &'static str) -> Self {
        Self::name(value_name, |_| Ok(()))
    }

    /// A text that passes `check`.
    pub fn name(value_name: &'static str, check: NameCheck) -> Self {
        Self::value(value_name, move |text| check(text).map(|()| text.to_owned()))
    }

    /// A name that identifies the lock. Extra characters around it are refused and not removed: another program, or an
    /// older release, would keep them, and two replicas would contend for two locks.
    pub fn name_of_lock(value_name: &'static str, check: NameCheck) -> Self {
        let parser = move |text: &str| check_surroundings(text).and_then(|()| check(text)).map(|()| text.to_owned());
        Self { is_exact: true, ..Self::value(value_name, parser) }
    }
}

impl Takes<PathBuf> {
    /// The path of a file or folder, which need not exist.
    pub fn path(value_name: &'static str) -> Self {
        Self::value(value_name, |text| Ok(text.into()))
    }
}

impl Takes<Duration> {
    /// For example `15s`.
    pub fn duration() -> Self {
        Self::value("DURATION", parse_duration)
    }
}

impl Takes<bool> {
    /// `--flag`, `--flag=true` or `--flag=false`.
    pub fn switch() -> Self {
        Self::word("true|false", [("true", true), ("false", false)])
            .with(|it| it.num_args(0..=1).require_equals(true).default_missing_value("true"))
    }

    /// Only `--flag`, for one call.
    pub fn nothing() -> Self {
        Self { argument: Arg::default().action(ArgAction::SetTrue), ..Self::switch().for_one_call() }
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command, FromArgMatches as _};

    use super::*;
    use crate::input::Faults;

    flags! {
        pub struct Example under "Heading" {
            /// The first line
            /// and the second
            wait_time: Flag<Duration> = Takes::duration(),
            /// A place
            url: Flag<String> = Takes::text("URL").for_one_call(),
        }
    }

    fn read(arguments: &[&str]) -> Example {
        let command = Example::augment_args(Command::new("example").no_binary_name(true));
        Example::from_arg_matches(&command.get_matches_from(arguments)).expect("every value is text")
    }

    #[test]
    fn the_field_gives_the_name_the_variable_and_the_help() {
        let command = Example::augment_args(Command::new("example"));
        let flag = command.get_arguments().next().expect("it has flags");
        assert_eq!((flag.get_long(), flag.get_help_heading()), (Some("wait-time"), Some("Heading")));
        assert_eq!(flag.get_env(), Some("BELLWETHER_WAIT_TIME".as_ref()));
        assert_eq!(flag.get_help().map(ToString::to_string).as_deref(), Some("The first line and the second"));
        assert_eq!(Example::default().wait_time.name(), "--wait-time");
    }

    #[test]
    fn an_empty_flag_is_set_and_an_empty_variable_is_not() {
        let mut flag = read(&["--wait-time="]).wait_time;
        assert!(flag.is_typed());
        flag.set_by("WAIT", " ");
        assert_eq!(Faults::default().read(&flag), Ok(None));
    }

    #[test]
    fn a_fault_names_the_flag_and_its_variable() {
        let (mut flag, mut faults) = (Example::default().wait_time, Faults::default());
        flag.set_by("WAIT", "'5'");
        let time = faults.read_or(&flag, Duration::ZERO);
        assert_eq!(
            faults.finish(time).expect_err("the unit is missing")[0].to_string(),
            "--wait-time: \"5\" has no unit; write 5s for seconds or 5ms for milliseconds (set by WAIT)"
        );
    }

    #[test]
    fn debug_shows_no_value() {
        assert!(!format!("{:?}", read(&["--url", "postgresql://app:hunter2@db"])).contains("hunter2"));
    }
}
