//! The values of parameters and columns.

use uuid::Uuid;

use crate::error::{Result, SqlError};

/// The maximum length of a text value in bytes. PostgreSQL cannot index much more.
const MAX_TEXT_BYTES: usize = 1024;

/// A parameter or a column's value. No column is ever null.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// A 64-bit integer.
    Int(i64),
    /// Text without NUL.
    Text(String),
    /// Any bytes.
    Bytes(Vec<u8>),
}

impl From<i64> for Value {
    fn from(number: i64) -> Self {
        Self::Int(number)
    }
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Self::Int(i64::try_from(number).unwrap_or(i64::MAX))
    }
}

/// Makes the text acceptable to PostgreSQL, so that one value cannot fail a batch.
impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text[..text.floor_char_boundary(MAX_TEXT_BYTES)].replace('\0', "\u{fffd}"))
    }
}

impl From<Vec<u8>> for Value {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Bytes(bytes)
    }
}

impl From<Uuid> for Value {
    fn from(key: Uuid) -> Self {
        Self::Bytes(key.as_bytes().into())
    }
}

/// The values of one row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row(pub Vec<Value>);

/// Creates a [`Row`] from anything that converts to values.
#[macro_export]
macro_rules! row {
    ($($value:expr),* $(,)?) => {
        $crate::Row(vec![$($value.into()),*])
    };
}

impl Row {
    /// Returns a column that holds an integer.
    pub fn int(&self, column: usize) -> Result<i64> {
        match self.0.get(column) {
            Some(Value::Int(number)) => Ok(*number),
            _ => Err(SqlError::UnexpectedValue),
        }
    }

    /// Returns a column that holds an integer that fits in `T`.
    pub fn unsigned<T: TryFrom<i64>>(&self, column: usize) -> Result<T> {
        T::try_from(self.int(column)?).map_err(|_| SqlError::UnexpectedValue)
    }

    /// Returns a column that holds text.
    pub fn text(&self, column: usize) -> Result<&str> {
        match self.0.get(column) {
            Some(Value::Text(text)) => Ok(text),
            _ => Err(SqlError::UnexpectedValue),
        }
    }

    /// Returns a column that holds bytes.
    pub fn bytes(&self, column: usize) -> Result<&[u8]> {
        match self.0.get(column) {
            Some(Value::Bytes(bytes)) => Ok(bytes),
            _ => Err(SqlError::UnexpectedValue),
        }
    }

    /// Returns a column that holds a UUID.
    pub fn key(&self, column: usize) -> Result<Uuid> {
        Uuid::from_slice(self.bytes(column)?).map_err(|_| SqlError::UnexpectedValue)
    }
}
