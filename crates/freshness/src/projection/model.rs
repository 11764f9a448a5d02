//! The seam to the service's own read model and write model, and what a read returns.
//!
//! A version counts one user's writes, in the order of their commits. A view at a version holds all writes up to it.

use std::time::Duration;

use crate::pool::DriverError;

/// A user's view, and the version of the last write that it holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Versioned<V> {
    /// What the user is shown.
    pub view: V,
    /// 0 before the user's first write.
    pub version: i64,
}

/// The result of a read.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Reading<V> {
    /// A view that has `min_version`.
    Fresh(Versioned<V>),
    /// The newest view that could be had, which lacks `min_version`. Show it, and say that a change is still on its way.
    Behind(Versioned<V>),
}

/// A read model in any store. Its futures are dropped at their time limits.
pub trait Model: Send + Sync + 'static {
    /// The name of what has a version of its own: a user, an order.
    type User: ?Sized + Sync;
    /// What is read of a user.
    type View: Send + Sync;
    /// An error of the store. Those that no read returns are logged.
    type Error: Into<DriverError> + Send;

    /// Reads view and version from the projection, in one snapshot. A user that it lacks has an empty view at version 0.
    fn projected(
        &self,
        user: &Self::User,
    ) -> impl Future<Output = Result<Versioned<Self::View>, Self::Error>> + Send;

    /// Returns the age of the oldest write that the projection lacks, or zero if it has all. The time since its last
    /// update is no lag: a quiet service would raise the alarm.
    fn lag(&self) -> impl Future<Output = Result<Duration, Self::Error>> + Send;
}

/// A read model whose view of one user can be brought up to date from the write model.
pub trait Merge: Model {
    /// Returns a view with all of the user's writes after `seen.version` applied to it, or one that is built anew. Reads
    /// the primary, and writes nothing. The projection may have gone on since `seen`.
    fn merged(
        &self,
        user: &Self::User,
        seen: &Versioned<Self::View>,
    ) -> impl Future<Output = Result<Versioned<Self::View>, Self::Error>> + Send;
}
