//! manifests/: the output of `kubectl kustomize` for the component and the examples, and the files that were rendered
//! from the chart.
//!
//! The tests need no cluster. They use the kubectl of `BELLWETHER_KUBE_ASSETS`, or else the one on the PATH.

mod component;
mod examples;
mod kustomize;
mod overlays;
mod rendered;
