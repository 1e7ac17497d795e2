//! The settings of `bellwether check`.

use std::time::Duration;

use bellwether_process::input::{ConfigFault, Faults, Flag, Takes, flags};

use super::run_flags::RunFlags;
use super::status::{FORMATS, STORE_TIMEOUT, StatusFormat};

flags! {
    /// The command line of `bellwether check`.
    pub struct CheckFlags {
        /// The output format: table or json [default: table]
        output: Flag<StatusFormat> = Takes::word("FORMAT", FORMATS).with(|it| it.short('o')),
        /// How long to wait for each response of the store or of a name server [default: 10s]
        timeout: Flag<Duration> = Takes::duration(),
        run: RunFlags,
    }
}

impl CheckFlags {
    /// The format and the timeout. Faults in the sidecar's settings are results of the check, so they are not parsed here.
    ///
    /// # Errors
    /// All faults of these two flags.
    pub fn parse_own(&self) -> Result<(StatusFormat, Duration), Vec<ConfigFault>> {
        let mut faults = Faults::default();
        let own = faults.read_or(&self.output, StatusFormat::Table).zip(faults.read_or(&self.timeout, STORE_TIMEOUT));
        faults.finish(own)
    }
}
