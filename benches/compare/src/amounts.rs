//! How much is measured.

/// How much a whole run measures, and how much a quick one.
pub struct Amounts<T> {
    pub whole: T,
    pub quick: T,
}
