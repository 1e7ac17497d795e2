//! Runs the contents of the image as Kubernetes does. The root has only the image's files and the two that the kubelet
//! writes, and none of them is writable. The user is only a number and has no rights.
//!
//! `make image-binary` creates the files, and `unshare` of util-linux creates the namespaces. So the tests need neither
//! root nor a container engine.

mod archive;
mod contents;
mod dockerfile;
mod empty_root;
mod names;
mod rights;
