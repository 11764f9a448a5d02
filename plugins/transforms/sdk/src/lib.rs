//! The SDK for transforms. Implement [`Transform`], and export the type with [`transform!`].

#[cfg(target_arch = "wasm32")]
mod allocator;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[doc(hidden)]
#[allow(
    missing_docs,
    unsafe_code,
    unreachable_pub,
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::panic,
    clippy::pedantic,
    clippy::unwrap_used,
    reason = "generated code"
)]
pub mod bindings {
    include!("generated.rs");
}

pub use bindings::{Event, Item};

/// A transform. Its value is deserialized from the destination's `transform_options`.
pub trait Transform: DeserializeOwned {
    /// Checks the options when the configuration loads.
    ///
    /// # Errors
    ///
    /// The message is reported as an error in the configuration.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Returns the items to send, in order. An empty list drops the event.
    ///
    /// # Errors
    ///
    /// The event is parked with the message.
    fn apply(&self, event: Event) -> Result<Vec<Item>, String>;
}

/// Exports a type that implements [`Transform`].
#[macro_export]
macro_rules! transform {
    ($transform:ident) => {
        $crate::bindings::export_transform!($transform with_types_in $crate::bindings);
    };
}

fn configure<T: Transform>(options: &str) -> Result<T, String> {
    // The position in the error refers to JSON that the operator has never seen.
    serde_json::from_str(options).map_err(|error| {
        error.to_string().replace(
            &format!(" at line {} column {}", error.line(), error.column()),
            "",
        )
    })
}

impl<T: Transform> bindings::Guest for T {
    fn check(options: String) -> Result<(), String> {
        configure::<T>(&options)?.check()
    }

    fn apply(event: Event, options: String) -> Result<Vec<Item>, String> {
        configure::<T>(&options)?.apply(event)
    }
}

impl Event {
    /// Parses the body as JSON. A byte order mark is ignored.
    ///
    /// # Errors
    ///
    /// Fails if the body is not JSON of this type.
    pub fn json<'a, T: Deserialize<'a>>(&'a self) -> Result<T, String> {
        let body = self
            .body
            .strip_prefix("\u{feff}".as_bytes())
            .unwrap_or(&self.body);
        serde_json::from_slice(body)
            .map_err(|error| format!("the body is not valid JSON for this transform: {error}"))
    }
}

impl Item {
    /// Creates an item that differs from the event only in its body.
    pub fn new(body: impl Into<Vec<u8>>) -> Self {
        Self {
            body: body.into(),
            content_type: None,
            id: None,
            event_type: None,
        }
    }

    /// Creates an item with a JSON body.
    ///
    /// # Errors
    ///
    /// Fails if the value cannot be represented in JSON.
    pub fn json(value: &(impl Serialize + ?Sized)) -> Result<Self, String> {
        let body = serde_json::to_vec(value).map_err(|error| error.to_string())?;
        Ok(Self {
            content_type: Some("application/json".into()),
            ..Self::new(body)
        })
    }
}

/// Returns the segments of a JSON pointer (RFC 6901).
pub fn pointer_segments(pointer: &str) -> impl Iterator<Item = String> {
    pointer
        .split('/')
        .skip(1)
        .map(|segment| segment.replace("~1", "/").replace("~0", "~"))
}
