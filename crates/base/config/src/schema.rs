//! The keys of sources, destinations, routes and tenant limits, declared once for the file, the API and the console.
//!
//! Each `settings!` block defines two structs. The file's struct has parsed values, defaults and secret references. The
//! API's struct, which needs the feature `api`, keeps values as the client wrote them, and all its fields are optional.
//! The API's struct is deserialized into the file's, so the code that applies a setting reads only the file's struct.
//!
//! ```text
//! /// The description in the configuration reference. Default 32.
//! pub max_concurrent: usize = 32,
//! api(Admin, u32, "Admin only. The description in the OpenAPI document."),
//! ```
//!
//! The `api` line names the tokens that may set the key above it, and its type in JSON. The API rejects a key without
//! that line. The line also determines which values are stored as secrets, and the input in the console's form of a
//! source, destination or route.

#[macro_use]
mod declare;

mod account;
#[cfg(feature = "api")]
mod addresses;
#[cfg(feature = "api")]
pub mod api;
mod credentials;
mod destination;
mod display_name;
mod kafka;
mod limits;
mod merge;
mod policy;
mod queue;
mod recover;
mod reshape;
mod route;
mod source;
pub mod units;

pub use account::*;
pub use credentials::*;
pub use destination::*;
pub use display_name::*;
pub use kafka::*;
pub use limits::*;
pub use merge::*;
pub use policy::*;
pub use queue::*;
pub use recover::*;
pub use reshape::*;
pub use route::*;
pub use source::*;
