//! The language of filters and templates, and the interface through which the worker runs them and transforms.
//!
//! This crate does no I/O. It is also compiled to WebAssembly, in which the templates of the API's tenants run.
//!
//! | module | contents |
//! |---|---|
//! | [`program`] | the interface between the worker and the sandbox |
//! | `input`, `json` | an event, and its conversion to the variables `event`, `headers` and `body` |
//! | [`scan`] | validates JSON and finds its entries, also for the transform `redact` |
//! | [`charset`] | decodes other charsets than UTF-8 |
//! | `template`, `code`, `environment` | compiling and rendering |
//! | `operators`, `filters`, `methods`, `text`, `arguments` | the operations of the language |
//! | `absent`, `decimal`, `coercion` | the rules for missing, null and blank values, and for the digits of numbers |
//! | `output` | escapes each value for the place at which it is printed |
//! | `validation` | finds mistakes without running a template |

mod absent;
mod arguments;
pub mod charset;
mod code;
mod coercion;
mod comparison;
mod decimal;
mod environment;
mod filters;
mod group;
mod input;
mod json;
mod methods;
mod operators;
mod output;
mod patterns;
pub mod program;
pub mod scan;
mod template;
#[cfg(test)]
mod tests;
mod text;
mod time;
mod validation;

pub use input::{EVENT_FIELDS, FORM, Input, InputEvent, form_to_json};
pub use output::Format;
pub use template::Template;
pub use validation::{Analysis, validate};
