//! `bellwether run`: takes part in an election until it is told to stop.

use bellwether_process::input::{ConfigFault, Faults};
use bellwether_proxy::LeaderPortError;
use thiserror::Error;

use super::exit::Exit;
use super::in_runtime;
use super::variables::misspelt;
use crate::api::HttpError;
use bellwether_store::StoreError;
use bellwether_supervisor::WorkError;
#[cfg(feature = "sabotage")]
use bellwether_types::protections::Sabotage;

use crate::settings::environment::ProcessEnvironment;
use crate::settings::{CommandFlags, RunFlags};
use crate::sidecar::{self, Config, SidecarError};
use crate::telemetry::logs;

/// The usage line, with what every start needs: an election and a lock.
pub const USAGE: &str =
    "bellwether run --election <NAME> <--lock <KIND>|--postgres-url <URL>|--etcd-endpoints <URL,…>> [OPTIONS]";

/// Examples, signals and exit codes, below the flags.
pub const AFTER_HELP: &str = concat!(
    about_settings!(),
    "

Signals:
  TERM, INT  Step down gracefully, release the leader lock and exit with 0. A second signal makes
             the sidecar exit at once.
  HUP        Reload the store's certificates and password.

Exit codes:
  0    The sidecar shut down gracefully.
  64   The configuration is invalid. Standard error lists each problem on its own line.
  70   The sidecar stopped at once because of a bug in Bellwether. If it held the leader lock, the
       lock expires after the lease TTL.
  75   The sidecar could not start, but a retry may help. For example, a listen address or the
       --state-dir is in use, or a file is missing.
  130  A second signal, SIGINT, cut the graceful shutdown short.
  143  A second signal, SIGTERM, cut the graceful shutdown short.

Examples:
  bellwether run --election web --etcd-endpoints http://localhost:2379
  bellwether run --election web --lock lease
  bellwether run --election web --postgres-url 'postgresql://app@db/shop?schema=bellwether'
  bellwether run --election web --lock file
  bellwether run --election web --etcd-endpoints https://etcd-0:2379,https://etcd-1:2379 \\
    --etcd-ca-file ca.pem --etcd-cert-file web.pem --etcd-key-file web-key.pem
  curl -i localhost:4040/leader"
);

/// Parses the configuration, then runs until a signal.
///
/// # Errors
/// Every fault of the configuration.
pub fn run(flags: &RunFlags) -> Result<Exit, Vec<ConfigFault>> {
    parse(flags, None).and_then(run_until_stopped)
}

/// Parses the whole configuration, for `bellwether exec` with a command.
///
/// # Errors
/// Every fault of the configuration.
pub fn parse(flags: &RunFlags, command: Option<&CommandFlags>) -> Result<Config, Vec<ConfigFault>> {
    let sabotaged = sabotage();
    let (environment, mut faults) = (ProcessEnvironment::read(), Faults::default());
    let config = Config::parse(flags, command, &environment, &mut faults);
    if let Err(error) = sabotaged {
        faults.push(&[], error.to_string());
    }
    let mut config = faults.finish(config)?;
    config.warnings.extend(misspelt(&super::command(), &environment.store.variables));
    Ok(config)
}

/// Takes part in the election until it has stood down.
///
/// # Errors
/// None: from here on, every error is an exit code.
pub fn run_until_stopped(config: Config) -> Result<Exit, Vec<ConfigFault>> {
    exit_on_panic();
    in_runtime(async { Ok(drive(config).await) })
}

async fn drive(config: Config) -> Exit {
    logs::init(config.log);
    for warning in &config.warnings {
        tracing::warn!("{warning}");
    }
    match sidecar::run(config).await {
        Ok(None) => Exit::Done,
        Ok(Some(code)) => Exit::Command(code),
        Err(error) => {
            let exit = exit_of(&error);
            tracing::error!(exit_code = exit.code(), "{error}");
            exit
        }
    }
}

/// The exit code tells whether a restart may help, or whether there is a bug to report.
fn exit_of(error: &SidecarError) -> Exit {
    match error {
        SidecarError::Store(StoreError::Bug(_))
        | SidecarError::Http(HttpError::Ended { .. })
        | SidecarError::Kubernetes(_)
        | SidecarError::Work(WorkError::GuardianDied)
        | SidecarError::AppHealth(_)
        | SidecarError::LeaderPort(LeaderPortError::Task(_))
        | SidecarError::Task(_) => Exit::Internal,
        SidecarError::Store(StoreError::Unavailable(_) | StoreError::Refused(_) | StoreError::OtherLock(_))
        | SidecarError::Http(
            HttpError::Bind { .. } | HttpError::SocketInUse(_) | HttpError::NotASocket(_) | HttpError::NoAddress,
        )
        | SidecarError::Work(WorkError::NoSubreaper(_) | WorkError::NoProc)
        | SidecarError::LeaderPort(LeaderPortError::Start(_))
        | SidecarError::Signals(_)
        | SidecarError::StateDir(_)
        | SidecarError::Descriptors(_)
        | SidecarError::NoRandomness
        | SidecarError::NoBootId(_) => Exit::CannotStart,
    }
}

/// A panic in any thread or task ends the process. Then no request gets a 200 any more, and another candidate can take
/// the lock when the lease expires.
#[expect(clippy::exit, clippy::disallowed_methods, reason = "after a bug no destructor is to be trusted")]
fn exit_on_panic() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        std::process::exit(Exit::Internal.code().into());
    }));
}

/// Why the protection that `BELLWETHER_SABOTAGE` names stays on.
#[derive(Debug, Error)]
pub(super) enum SabotageError {
    #[cfg(feature = "sabotage")]
    #[error("BELLWETHER_SABOTAGE: {value:?} cannot be turned off in this build; choose one of {}", .known.join(", "))]
    Unknown { value: String, known: Vec<&'static str> },
    #[cfg(not(feature = "sabotage"))]
    #[error(
        "BELLWETHER_SABOTAGE: {0:?} cannot be turned off in this build; unset the variable, which is only for tests"
    )]
    NotBuiltIn(String),
}

/// Turns off the protection that `BELLWETHER_SABOTAGE` names.
#[cfg(feature = "sabotage")]
pub(super) fn sabotage() -> Result<(), SabotageError> {
    let Some(value) = sabotage_asked_for() else { return Ok(()) };
    let Some(protection) =
        <Sabotage as strum::VariantArray>::VARIANTS.iter().copied().find(|protection| protection.name() == value)
    else {
        let known: Vec<&str> =
            <Sabotage as strum::VariantArray>::VARIANTS.iter().map(|protection| protection.name()).collect();
        return Err(SabotageError::Unknown { value, known });
    };
    super::output::print_error(&format!("BELLWETHER_SABOTAGE={value}: this process is unsafe on purpose\n"));
    Sabotage::turn_on(Some(protection));
    Ok(())
}

/// No protection can be turned off in this build. A test that wants that must fail, not pass with the protection on.
#[cfg(not(feature = "sabotage"))]
pub(super) fn sabotage() -> Result<(), SabotageError> {
    sabotage_asked_for().map_or(Ok(()), |value| Err(SabotageError::NotBuiltIn(value)))
}

fn sabotage_asked_for() -> Option<String> {
    let value = std::env::var_os("BELLWETHER_SABOTAGE")?.to_string_lossy().into_owned();
    (!value.is_empty()).then_some(value)
}
