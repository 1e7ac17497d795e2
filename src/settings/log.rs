//! The format and the level of the log.

use bellwether_process::input::{Faults, Flag, Takes, flags};

use crate::telemetry::logs::{LogConfig, LogFormat, LogLevel};

const FORMATS: [(&str, LogFormat); 3] =
    [("auto", LogFormat::Auto), ("text", LogFormat::Text), ("json", LogFormat::Json)];
const LEVELS: [(&str, LogLevel); 4] =
    [("error", LogLevel::Error), ("warn", LogLevel::Warn), ("info", LogLevel::Info), ("debug", LogLevel::Debug)];

flags! {
    pub struct LogFlags under "Logs" {
        /// The log format: text, json or auto. auto selects text on a terminal and JSON elsewhere [default: auto]
        log_format: Flag<LogFormat> = Takes::word("FORMAT", FORMATS),
        /// The log level: error, warn, info or debug. info logs one line for each change of state, and debug also logs
        /// every request for the leader lock [default: info]
        log_level: Flag<LogLevel> = Takes::word("LEVEL", LEVELS),
    }
}

pub(super) fn parse_log(flags: &LogFlags, faults: &mut Faults) -> Option<LogConfig> {
    let format = faults.read_or(&flags.log_format, LogFormat::Auto);
    let level = faults.read_or(&flags.log_level, LogLevel::Info);
    Some(LogConfig { format: format?, level: level? })
}
