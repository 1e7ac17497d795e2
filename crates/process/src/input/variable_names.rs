//! The names of the environment variables that a person has set, in which a misspelt setting shows.

/// A name may have one wrong letter for this many letters of the setting. With fewer, `APP` would count as `API`.
const LETTERS_PER_MISTAKE: usize = 4;
/// With more wrong letters, another setting would count as a near miss, as `POD_NAMESPACE` of `NAMESPACE`.
const MISTAKES_MAX: usize = 2;

/// The names of the variables that are not empty, without those that Kubernetes sets for Services.
#[derive(Clone, Debug, Default)]
pub struct VariableNames(Vec<String>);

impl VariableNames {
    /// Reads them for this process.
    #[must_use]
    pub fn read() -> Self {
        let set = std::env::vars_os().filter(|(_, value)| !value.is_empty());
        Self::of(set.map(|(name, _)| name.to_string_lossy().into_owned()))
    }

    /// These names, for a process that has them all.
    pub fn of(names: impl IntoIterator<Item = String>) -> Self {
        Self(names.into_iter().filter(|name| !is_of_a_service(name)).collect())
    }

    /// Each name, in the order of the environment.
    pub fn all(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    /// The names that are `prefix` and `setting` but for case, punctuation and a few letters. The exact name is among them.
    pub fn like<'a>(&'a self, prefix: &str, setting: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        let mistakes = (letters(setting).len() / LETTERS_PER_MISTAKE).min(MISTAKES_MAX);
        let meant = letters(prefix) + &letters(setting);
        self.all().filter(move |name| strsim::osa_distance(&letters(name), &meant) <= mistakes)
    }
}

fn letters(name: &str) -> String {
    name.chars().filter(|letter| letter.is_alphanumeric()).map(|letter| letter.to_ascii_uppercase()).collect()
}

/// Kubernetes sets these in every container of a namespace that has a Service whose name begins with `bellwether`:
/// `BELLWETHER_SERVICE_HOST`, `BELLWETHER_ETCD_PORT_2379_TCP_ADDR` and so on.
fn is_of_a_service(name: &str) -> bool {
    let words: Vec<&str> = name.split('_').collect();
    let is_port = |word: &&str| word.bytes().all(|byte| byte.is_ascii_digit());
    let is_protocol = |word: &&str| matches!(*word, "TCP" | "UDP" | "SCTP");
    words.windows(2).any(|pair| matches!(pair, ["SERVICE", "HOST" | "PORT"]))
        || words.windows(3).any(|part| part[0] == "PORT" && is_port(&part[1]) && is_protocol(&part[2]))
        || name.ends_with("_PORT")
}
