//! The parameters of a connection, from the connection string and from the variables of psql.

mod names;

use std::collections::BTreeMap;
use std::ffi::OsString;

use bellwether_process::input::{Faults, Setting};

use self::names::{Meaning, meaning_of};
use super::{misplaced_password, url};

/// Looks up a variable of the environment.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<OsString>;

const UNSAFE_TO_IGNORE: &str = "is not supported, and it bears on which server is reached or how safely; say that with \
                                host, user, sslmode and sslrootcert instead, and leave it out";

/// The value of one parameter.
#[derive(Clone)]
pub(super) struct Parameter {
    pub(super) value: String,
    /// Its variable, or its name in the connection string after that flag.
    pub(super) source: String,
    /// The flag of the connection string, if the parameter is in that.
    flag: Option<Setting>,
}

impl Parameter {
    pub(super) const fn is_in_url(&self) -> bool {
        self.flag.is_some()
    }

    /// Adds a fault. It does not repeat the value, which may be a part of a password.
    pub(super) fn refuse<T>(&self, why: &str, faults: &mut Faults) -> Option<T> {
        faults.push(self.flag.as_ref().as_slice(), format!("{}: {why}", self.source));
        None
    }
}

/// The supported parameters that are set.
#[derive(Default)]
pub(super) struct Parameters {
    by_name: BTreeMap<&'static str, Parameter>,
    /// Settings of the server that other parameters than `options` ask for, in the form of `options`.
    settings: Vec<String>,
}

impl Parameters {
    /// The connection string wins over the variables. An empty value counts as not set.
    pub(super) fn collect(flag: &Setting, variables: Variables<'_>, faults: &mut Faults) -> Option<Self> {
        let text = flag.text();
        let pairs = text.map_or(Ok(Vec::new()), url::split);
        let pairs = pairs.map_err(|why| faults.refuse(&[flag], why)).ok()?;
        let mut all = Self::default();
        // A password in the query ends at the next &, so the names after it may be the rest of it.
        let mut may_be_secret = false;
        let has_password_parameter = text.is_some_and(|text| text.contains("password"));
        for (name, value) in pairs {
            let Some(meaning) = meaning_of(&name) else {
                faults.refuse(&[flag], &unknown(&name, may_be_secret));
                return None;
            };
            all.add(meaning, Parameter { value, source: format!("{flag}: {name}"), flag: Some(flag.clone()) }, faults)?;
            may_be_secret |= has_password_parameter && name.ends_with("password");
        }
        for (name, variable) in names::with_variables() {
            let Some(value) = variables(variable).filter(|_| all.get(name).is_none()) else { continue };
            let Ok(text) = value.into_string() else {
                faults.push(&[], format!("{variable}: is not UTF-8; set another value"));
                return None;
            };
            let value = if name == "password" {
                bellwether_process::input::password_of(&text)
            } else {
                bellwether_process::input::clean(&text)
            };
            let meaning = meaning_of(name).expect("a name with a variable is known");
            all.add(meaning, Parameter { value: value.to_owned(), source: variable.to_owned(), flag: None }, faults)?;
        }
        all.obey_sslaccept(faults)?;
        Some(all)
    }

    /// `None`: a fault was added, and no value may be used or shown.
    fn add(&mut self, meaning: Meaning<'_>, mut parameter: Parameter, faults: &mut Faults) -> Option<()> {
        let name = if let Meaning::Supported(name) | Meaning::Unsupported(name, _) = meaning { name } else { "" };
        if misplaced_password::is_inside(name, &parameter.value) {
            return parameter.refuse(misplaced_password::MISPLACED, faults);
        }
        match meaning {
            Meaning::Supported(name) => self.set(name, parameter, faults),
            Meaning::Unsupported(name, harmless) => {
                if !parameter.value.is_empty() && !harmless.contains(&parameter.value.as_str()) {
                    parameter.refuse::<()>(UNSAFE_TO_IGNORE, faults);
                }
                self.by_name.insert(name, parameter);
            }
            Meaning::Ssl if self.get("sslmode").is_none() => {
                match parameter.value.to_ascii_lowercase().as_str() {
                    "true" | "1" => parameter.value = "require".into(),
                    "false" | "0" => parameter.value = "disable".into(),
                    "" => return parameter.refuse("has no value; write sslmode=require, or another mode", faults),
                    _ => {}
                }
                self.set("sslmode", parameter, faults);
            }
            // Only the server knows which schemas of a list exist, and what $user is.
            Meaning::SearchPath if parameter.value.contains([',', '$']) => {
                self.add_setting("search_path", &parameter.value);
            }
            Meaning::SearchPath => {
                let name = parameter.value.trim();
                let quoted = name.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
                parameter.value = quoted.map_or_else(|| name.to_ascii_lowercase(), str::to_owned);
                self.set("schema", parameter, faults);
            }
            Meaning::Setting(name) => self.add_setting(name, &parameter.value),
            Meaning::Ssl | Meaning::WithoutEffect => {}
        }
        Some(())
    }

    /// The last value wins. But drivers disagree on which of two spellings wins, and that may decide the table.
    fn set(&mut self, name: &'static str, mut parameter: Parameter, faults: &mut Faults) {
        if name == "sslmode" {
            // JDBC and sqlx ignore the case. The other word is from node-postgres.
            parameter.value = parameter.value.to_ascii_lowercase().replace("no-verify", "require");
        }
        if parameter.value.is_empty() {
            return;
        }
        let contradicts = |earlier: &Parameter| earlier.source != parameter.source && earlier.value != parameter.value;
        if ["dbname", "user", "schema"].contains(&name) && self.get(name).is_some_and(contradicts) {
            parameter.refuse::<()>(&format!("contradicts the {name} that comes before it; keep one of them"), faults);
        }
        self.by_name.insert(name, parameter);
    }

    fn add_setting(&mut self, name: &str, value: &str) {
        let mut setting = format!("-c {name}=");
        for character in value.chars() {
            setting.extend((character == '\\' || character.is_whitespace()).then_some('\\'));
            setting.push(character);
        }
        self.settings.push(setting);
    }

    /// Only Prisma has `sslaccept`. Its `sslcert` is the authority, and without one it trusts those of the system.
    fn obey_sslaccept(&mut self, faults: &mut Faults) -> Option<()> {
        let Some(accept) = self.get("sslaccept").cloned() else { return Some(()) };
        let is_strict = self.choice("sslaccept", &["accept_invalid_certs", "strict"], 0, faults)? == 1;
        let in_url = |name| self.get(name).filter(|parameter| parameter.is_in_url());
        let is_disabled = in_url("sslmode").is_some_and(|mode| mode.value == "disable");
        let names_authority = in_url("sslcert").is_some() && in_url("sslkey").or(in_url("sslrootcert")).is_none();
        let authority = if names_authority { self.by_name.remove("sslcert") } else { None };
        if is_strict && !is_disabled {
            let implied = |value: &str| Parameter { value: value.into(), ..accept.clone() };
            let authority = authority.or(self.by_name.remove("sslrootcert")).unwrap_or_else(|| implied("system"));
            self.by_name.extend([("sslrootcert", authority), ("sslmode", implied("verify-full"))]);
        }
        Some(())
    }

    /// What the server gets as `options`.
    pub(super) fn options(&self) -> Option<String> {
        let all: Vec<_> = self.text("options").into_iter().chain(self.settings.iter().map(String::as_str)).collect();
        (!all.is_empty()).then(|| all.join(" "))
    }

    pub(super) fn get(&self, name: &str) -> Option<&Parameter> {
        self.by_name.get(name)
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.get(name).map(|parameter| parameter.value.as_str())
    }

    /// The position of the value among `words`, or `default`; `None`: a fault was added.
    pub(super) fn choice(&self, name: &str, words: &[&str], default: usize, faults: &mut Faults) -> Option<usize> {
        let Some(parameter) = self.get(name) else { return Some(default) };
        let found = words.iter().position(|word| *word == parameter.value);
        found.or_else(|| parameter.refuse(&format!("must be one of {}", words.join(", ")), faults))
    }
}

/// Why an unknown name is refused. It shows the name only if no password can be in it.
fn unknown(name: &str, is_after_password: bool) -> String {
    let has_more_after_password =
        name.to_ascii_lowercase().split_once("password").is_some_and(|(_, it)| !it.is_empty());
    let which = if is_after_password {
        "the parameter after the password".into()
    } else if has_more_after_password || !name.chars().all(url::is_in_name) {
        "a parameter with a malformed name".into()
    } else {
        format!("the parameter {name:?}")
    };
    format!("{which} is not supported; correct its name, or leave it out if it only tunes the application's driver")
}
