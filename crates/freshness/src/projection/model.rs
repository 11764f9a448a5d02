//! The traits that connect a projection to the application's read model and write model, and the types that a read
//! returns.
//!
//! A version numbers one user's writes in commit order. A view at a given version includes all writes up to that
//! version.

use std::time::Duration;

use crate::pool::DriverError;

/// A user's view of the data, with the version of the last write that the view includes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Versioned<V> {
    /// The data to show to the user.
    pub view: V,
    /// The version of the last write that is included in `view`, or 0 before the user's first write.
    pub version: i64,
}

/// The result of reading from a projection.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Reading<V> {
    /// A view whose version is at least `min_version`.
    Fresh(Versioned<V>),
    /// The newest available view, which is older than `min_version`. Show it with a notice that a change is still being
    /// processed.
    Behind(Versioned<V>),
}

/// A read model in any data store.
///
/// The futures that its methods return are dropped if they time out.
pub trait Model: Send + Sync + 'static {
    /// The key of an entity that has its own version counter, such as a user or an order.
    type User: ?Sized + Sync;
    /// The data that a read returns for one user.
    type View: Send + Sync;
    /// The store's error type. Errors that are not returned to the caller of a read are logged.
    type Error: Into<DriverError> + Send;

    /// Reads a user's view and its version from the projection. Both must come from the same snapshot. For an unknown
    /// user, return an empty view at version 0.
    fn projected(
        &self,
        user: &Self::User,
    ) -> impl Future<Output = Result<Versioned<Self::View>, Self::Error>> + Send;

    /// Returns the age of the oldest write that the projection has not applied, or zero if it is up to date.
    ///
    /// Do not return the time since the projection's last update, or an idle service will raise the lag alarm.
    fn lag(&self) -> impl Future<Output = Result<Duration, Self::Error>> + Send;
}

/// A read model that can bring one user's view up to date by reading from the write model.
pub trait Merge: Model {
    /// Returns an up-to-date view, either by applying all of the user's writes after `seen.version` to `seen` or by
    /// rebuilding the view from scratch.
    ///
    /// Implementations must read from the primary and must not write. The projection may have advanced since `seen` was
    /// read.
    fn merged(
        &self,
        user: &Self::User,
        seen: &Versioned<Self::View>,
    ) -> impl Future<Output = Result<Versioned<Self::View>, Self::Error>> + Send;
}
