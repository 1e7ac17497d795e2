//! Logs: text at a terminal, JSON for log collectors.

use std::io::{self, IsTerminal};

use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use super::outlet::STDERR;

/// Format and level of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// `--log-format`
    pub format: LogFormat,
    /// `--log-level`
    pub level: LogLevel,
}

/// The format of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Text on a terminal, JSON elsewhere.
    Auto,
    /// Text for people.
    Text,
    /// One JSON object per line.
    Json,
}

/// Which log lines are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// Problems that a person must solve.
    Error,
    /// Also problems that a person should know about.
    Warn,
    /// Also one line per transition. The default.
    Info,
    /// Also every renewal and call.
    Debug,
}

/// Sends logs to stderr from now on.
pub fn init(config: LogConfig) {
    init_with(config.format, filter(config.level));
}

/// The sources of warnings that would be the same in every run: an old etcd or a missing permission in it, and the
/// encryption and the table in PostgreSQL.
const LASTING_TARGETS: [&str; 4] = [
    "bellwether_store_etcd::version",
    "bellwether_store_etcd::claims::layouts",
    "bellwether_store_postgres::tls",
    "bellwether_store_postgres::lasting",
];

/// cron sends a mail for every line of output. So a job logs only errors and the warnings of PostgreSQL's adapter, and
/// lasting conditions only on a terminal.
pub fn init_for_job() {
    let lasting = if io::stderr().is_terminal() { LevelFilter::WARN } else { LevelFilter::ERROR };
    let filter = filter(LogLevel::Error).with_target("bellwether_store_postgres", LevelFilter::WARN);
    init_with(LogFormat::Text, filter.with_targets(LASTING_TARGETS.map(|target| (target, lasting))));
}

fn init_with(format: LogFormat, filter: Targets) {
    let subscriber = subscriber(format, filter, io::stderr().is_terminal(), || &STDERR);
    subscriber.try_init().expect("a process sets up its logs once");
}

fn subscriber<W>(
    format: LogFormat,
    filter: Targets,
    terminal: bool,
    writer: W,
) -> Box<dyn tracing::Subscriber + Send + Sync>
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    // The library would report its own errors directly on stderr, which can block or panic. So that report is off.
    let builder =
        tracing_subscriber::fmt().with_max_level(LevelFilter::TRACE).with_writer(writer).log_internal_errors(false);
    let text = match format {
        LogFormat::Auto => terminal,
        LogFormat::Text => true,
        LogFormat::Json => false,
    };
    if text {
        Box::new(builder.with_ansi(terminal).with_target(false).finish().with(filter))
    } else {
        Box::new(
            builder.json().flatten_event(true).with_current_span(false).with_span_list(false).finish().with(filter),
        )
    }
}

/// Libraries may log warnings and errors only. Below that they log details of connections, and bellwether's own lines
/// report what matters for the election. A warning may be the only trace of a fault. `kube_client` is off: it logs
/// bodies that it cannot read, and every failed call, which bellwether reports once.
fn filter(level: LogLevel) -> Targets {
    let (libraries, own) = match level {
        LogLevel::Error => (LevelFilter::ERROR, LevelFilter::ERROR),
        LogLevel::Warn => (LevelFilter::WARN, LevelFilter::WARN),
        LogLevel::Info => (LevelFilter::WARN, LevelFilter::INFO),
        LogLevel::Debug => (LevelFilter::WARN, LevelFilter::DEBUG),
    };
    Targets::new().with_default(libraries).with_target("kube_client", LevelFilter::OFF).with_target("bellwether", own)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::{Arc, Mutex};

    use super::*;

    /// Collects what is written to it and to its clones.
    #[derive(Clone, Default)]
    pub(crate) struct Written(Arc<Mutex<Vec<u8>>>);

    impl Written {
        pub(crate) fn text(&self) -> String {
            String::from_utf8(self.0.lock().expect("no writer panics").clone()).expect("it is text")
        }
    }

    impl io::Write for Written {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().expect("no writer panics").extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn logged(format: LogFormat, level: LogLevel, terminal: bool) -> String {
        let written = Written::default();
        let writer = written.clone();
        let config = LogConfig { format, level };
        let subscriber = subscriber(config.format, filter(config.level), terminal, move || writer.clone());
        tracing::subscriber::with_default(subscriber, || {
            tracing::info!(term = 7, "won");
            tracing::debug!("detail");
            tracing::info!(target: "hyper", "chatter");
            tracing::warn!(target: "hyper", "warning");
        });
        written.text()
    }

    #[test]
    fn collectors_get_one_json_object_per_line() {
        let text = logged(LogFormat::Auto, LogLevel::Info, false);
        let first: serde_json::Value =
            serde_json::from_str(text.lines().next().expect("the log has a first line")).expect("it is JSON");
        assert_eq!(first["message"], "won");
        assert_eq!(first["term"], 7);
        assert_eq!(first["level"], "INFO");
    }

    #[test]
    fn a_person_at_a_terminal_gets_text() {
        let text = logged(LogFormat::Auto, LogLevel::Info, true);
        assert!(text.contains("won") && !text.starts_with('{'), "{text}");
    }

    #[test]
    fn text_that_is_not_for_a_terminal_has_no_colours() {
        assert!(!logged(LogFormat::Text, LogLevel::Info, false).contains('\u{1b}'));
    }

    #[test]
    fn libraries_log_only_warnings_and_errors() {
        let info = logged(LogFormat::Json, LogLevel::Info, false);
        assert!(info.contains("warning") && !info.contains("chatter") && !info.contains("detail"), "{info}");
        let debug = logged(LogFormat::Json, LogLevel::Debug, false);
        assert!(debug.contains("detail") && !debug.contains("chatter"), "{debug}");
        let warn = logged(LogFormat::Json, LogLevel::Warn, false);
        assert!(warn.contains("warning") && !warn.contains("won"), "{warn}");
    }
}
