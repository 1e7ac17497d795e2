//! The packages in `clients/`, against real sidecars. Start with [`table`].

mod actor;
mod application;
mod audit;
mod double;
mod examples;
mod jest;
mod jvm;
mod own_tests;
mod planned_stops;
mod program;
mod recipes;
mod replicas;
mod runner;
mod spring;
mod step;
mod table;
mod trial;

mod soak {
    mod handover;
}

const REPOSITORY: &str = env!("CARGO_MANIFEST_DIR");
