//! The parts of the history, the payload store and tracing that the engine uses. With them, the engine needs none of
//! the libraries for databases, S3 and OTLP.

pub mod history;
pub mod payloads;
pub mod reserved;
pub mod trace_metrics;
