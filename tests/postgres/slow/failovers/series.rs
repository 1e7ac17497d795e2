//! One failover after another. `support::rig::stores::postgres` says what each of them loses.

use anyhow::Result;
use support::amount::trials;
use support::rig::Plan;
use support::rig::stores::postgres::{FAILOVERS, LOST_CLAIMS, SHORT_TIMINGS};
use support::rig::stores::run_on_its_store;
use support::sidecar::Lock;

/// One trial in six has two failovers, so a round of `make soak` has 200.
const SOAK_TRIALS: usize = 172;

mod trials {
    use super::*;

    #[test]
    fn whatever_a_failover_loses_at_most_one_leads_and_terms_grow() -> Result<()> {
        let plan = Plan {
            flags: SHORT_TIMINGS,
            trials: trials(FAILOVERS.len(), SOAK_TRIALS)?,
            only: FAILOVERS.map(|(name, ..)| name.to_owned()).into(),
            ..Plan::new(Lock::Postgres)?
        };
        let lost_claims = run_on_its_store(&plan)?.count(LOST_CLAIMS);
        // Two kinds of failovers lose a claim. Without lost claims this test proves little.
        assert!(lost_claims >= plan.trials / FAILOVERS.len(), "too few claims were lost");
        Ok(())
    }
}
