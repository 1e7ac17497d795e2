//! How a sidecar reaches its server.
