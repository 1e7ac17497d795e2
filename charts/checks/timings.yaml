# The chart repeats the program's rules for timings, so that an upgrade is refused before it replaces a pod. Both must agree on these
# cases: `make lint` checks the chart, and tests/cli/timings.rs checks the program.
#
# A case has the chart's `timings` or `appHealth`. It may have `lock` for lock.kind, `exec` for a wrapped program, and its `stopTimeout`.
# A refused case has a part of each message, and its `TimingFault` if the core refuses it. The accepted cases lie just inside the limits.

- timings: {leaseTtl: 2s}
- timings: {leaseTtl: 1h}
- timings: {leaseTtl: 1s}
  refused: {fault: LeaseTtlRange, program: 1s is out of range, chart: 'timings.leaseTtl is 1s: use whole seconds from 2s to 1h'}
- timings: {leaseTtl: 1h1s}
  refused: {fault: LeaseTtlRange, program: is out of range, chart: timings.leaseTtl is 3601s}
- timings: {leaseTtl: 2s500ms}
  refused: {fault: LeaseTtlFraction, program: not a whole number of seconds, chart: timings.leaseTtl is 2s500ms}

- timings: {keepaliveInterval: 10ms, attemptTimeout: 10ms, safetyMargin: 10ms}
- timings: {safetyMargin: 9ms}
  refused: {fault: TooShort, program: 9ms is too short, chart: 'timings.safetyMargin is 9ms: use at least 10ms'}

- timings: {attemptTimeout: 3s500ms, answerValidity: 10s}
- timings: {attemptTimeout: 3s501ms}
  refused: {fault: RenewalDoesNotFit, program: = 15s2ms > 15s, chart: 5s + 2 × attemptTimeout 3s501ms + safetyMargin 3s = 15s2ms > 15s}
- timings: {answerValidity: 10s1ms}
  refused: {fault: ValidityOutlastsDrain, program: '> --drain-timeout 10s', chart: timings.answerValidity 10s1ms > drainTimeout 10s}

- {exec: true, timings: {keepaliveInterval: 6s900ms}}
- exec: true
  timings: {keepaliveInterval: 6s901ms}
  refused: {fault: StopDoesNotFit, program: 100ms does not fit into the lease, chart: 'take 14s901ms, and --stop-timeout takes 100ms'}

- {lock: lease, timings: {leaseTtl: 3s}}
- lock: lease
  timings: {leaseTtl: 2s}
  refused: {program: too short for --lock lease, chart: timings.keepaliveInterval is 666ms}

- timings: {sessionTtl: 2s500ms}
  refused: {fault: SessionTtl, program: 2s500ms is not possible, chart: 'timings.sessionTtl is 2s500ms: use whole seconds from 2s to 1h'}
# Only a margin that the user has set applies to sessions, and only if they have a lease of their own.
- timings: {leaseTtl: 60s, sessionTtl: 2s}
- timings: {leaseTtl: 60s, safetyMargin: 9s400ms, sessionTtl: 10s}
- timings: {leaseTtl: 2s, safetyMargin: 1s900ms, keepaliveInterval: 10ms, attemptTimeout: 10ms, sessionTtl: 2s}
- timings: {leaseTtl: 60s, safetyMargin: 10s, sessionTtl: 10s}
  refused: {fault: MarginOutlastsSession, program: leaves too little of --session-ttl 10s, chart: too little of timings.sessionTtl 10s}
- timings: {leaseTtl: 5m, failoverTime: 30s, safetyMargin: 14s401ms}
  refused: {fault: MarginOutlastsSession, program: leaves too little of --session-ttl 15s, chart: too little of timings.sessionTtl 15s}

- timings: {failoverTime: 2s, leaseTtl: 3s, safetyMargin: 1s}
- timings: {failoverTime: 1s}
- timings: {failoverTime: 1s, safetyMargin: 500ms}
- timings: {failoverTime: 1s, safetyMargin: 501ms}
  refused: {fault: MarginOutlastsPromise, program: choose at most 500ms, chart: use at most 500ms}
- {timings: {failoverTime: 1s}, exec: true, stopTimeout: 250ms}
- timings: {failoverTime: 999ms}
  refused: {fault: FailoverTooShort, program: 999ms is too short, chart: 'timings.failoverTime is 999ms: use at least 1s'}
- timings: {failoverTime: 3s, leaseTtl: 3s}
  refused: {fault: FailoverOutlastsLease, program: not shorter than --lease-ttl 3s, chart: is not shorter than the lease of 3s}
- timings: {failoverTime: 3s, safetyMargin: 2001ms}
  refused: {fault: MarginOutlastsPromise, program: 2s1ms does not fit, chart: timings.safetyMargin 2s1ms does not fit}
- {exec: true, stopTimeout: 1400ms, timings: {failoverTime: 3s}}
- exec: true
  stopTimeout: 1401ms
  timings: {failoverTime: 3s}
  refused: {fault: StopOutlastsPromise, program: choose at most 1s400ms, chart: 'releases the lock: use at most 1s400ms'}

- timings: {failoverTime: 3s, safetyMargin: 600ms, answerValidity: 2150ms}
- timings: {failoverTime: 3s, answerValidity: 2151ms}
  refused: {program: does not fit into --failover-time 3s, chart: 'releases the lock: use at most 2s150ms'}
- timings: {failoverTime: 7s, answerValidity: 1401ms}
  refused: {program: is above the margin, chart: set timings.safetyMargin to the same}

- appHealth: {interval: 100ms, timeout: 100ms, startGrace: 1h}
- appHealth: {interval: 999ms}
  refused: {program: 1s > --app-health-interval 999ms, chart: appHealth.timeout 1s > appHealth.interval 999ms}
- appHealth: {interval: 99ms, timeout: 10ms}
  refused: {program: 99ms is out of range, chart: 'appHealth.interval is 99ms: use 100ms to 1h'}
