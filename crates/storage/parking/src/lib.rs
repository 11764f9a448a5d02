//! Stores backlogs and parked keys in a file, DynamoDB or PostgreSQL.

pub mod any;
pub mod dynamodb;
pub mod file;
pub mod identity;
pub mod postgres;
#[cfg(test)]
mod tests;
