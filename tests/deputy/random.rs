//! The control of `make faults WHAT=deputy`: see `support::rig`.

#[cfg(feature = "sabotage")]
mod slow {
    use anyhow::Result;
    use support::rig::{Plan, play};
    use support::sidecar::Lock;

    /// An isolated leader sends a dismissal that never arrives.
    #[test]
    fn control_a_leader_that_is_free_when_it_sends_the_dismissal_leads_beside_the_next_one() -> Result<()> {
        let only = vec!["leader isolated and reset".to_owned()];
        let plan = Plan { sabotage: Some("free-when-sent"), only, trials: 20, ..Plan::new(Lock::Postgres)? };
        play(&plan.with_deputy())
    }
}
