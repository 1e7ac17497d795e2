//! The names of states, reasons and codes in JSON, logs and metric labels.

/// An enum that derives `IntoStaticStr`. Users rely on these names, so a variant that is renamed must keep its name
/// with `#[strum(serialize = "…")]`.
pub trait Named {
    /// The name of this variant.
    fn as_str(&self) -> &'static str;
}

impl<T> Named for T
where
    for<'a> &'a T: Into<&'static str>,
{
    fn as_str(&self) -> &'static str {
        self.into()
    }
}
