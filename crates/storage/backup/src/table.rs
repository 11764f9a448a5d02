//! Reads and writes the rows of any redb table as bytes.

use std::io::Write;

use redb::{
    Key, ReadTransaction, ReadableTable as _, ReadableTableMetadata as _, TableDefinition,
    TableHandle, Value, WriteTransaction,
};

use super::BackupError;
use super::stream::{self, RecordFields};

/// A table definition without its key and value types, so that the tables of a store fit in one list.
pub trait CopiedTable {
    /// Returns the table's name in the database.
    fn table_name(&self) -> &str;

    /// Returns the number of rows.
    fn count(&self, from: &ReadTransaction) -> Result<u64, redb::Error>;

    /// Writes every row to the stream.
    fn export(&self, from: &ReadTransaction, to: &mut dyn Write) -> Result<(), BackupError>;

    /// Inserts rows from the stream. Creates the table even if there are none.
    fn import(&self, rows: &[RecordFields], to: &WriteTransaction) -> Result<(), redb::Error>;
}

impl<K: Key + 'static, V: Value + 'static> CopiedTable for TableDefinition<'_, K, V> {
    fn table_name(&self) -> &str {
        TableHandle::name(self)
    }

    fn count(&self, from: &ReadTransaction) -> Result<u64, redb::Error> {
        match from.open_table(*self) {
            // An earlier release has written the file.
            Err(redb::TableError::TableDoesNotExist(_)) => Ok(0),
            table => Ok(table?.len()?),
        }
    }

    fn export(&self, from: &ReadTransaction, to: &mut dyn Write) -> Result<(), BackupError> {
        let table = from.open_table(*self).map_err(BackupError::database)?;
        for row in table.iter().map_err(BackupError::database)? {
            let (key, value) = row.map_err(BackupError::database)?;
            let key = key.value();
            let value = value.value();
            let key = K::as_bytes(&key);
            let value = V::as_bytes(&value);
            stream::write_record(to, stream::ROW_TAG, key.as_ref(), value.as_ref())
                .map_err(BackupError::Interrupted)?;
        }
        Ok(())
    }

    fn import(&self, rows: &[RecordFields], to: &WriteTransaction) -> Result<(), redb::Error> {
        let mut table = to.open_table(*self)?;
        for [key, value] in rows {
            table.insert(K::from_bytes(key), V::from_bytes(value))?;
        }
        Ok(())
    }
}
