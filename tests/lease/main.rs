//! Elections by a Lease object, on a real kube-apiserver.

mod client_go;
mod crowd;
mod elections;
mod kubeconfig;
mod refusals;

mod slow {
    mod delays;
    mod faults;
    mod proxies;
}
