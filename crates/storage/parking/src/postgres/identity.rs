//! The queries for the identity of a parking store in PostgreSQL.

use hookgate_backlog::ParkingError;

use super::PostgresParking;

impl PostgresParking {
    pub(crate) async fn setting_or_insert(
        &self,
        name: &str,
        value: &str,
    ) -> Result<String, ParkingError> {
        let insert = "
            INSERT INTO {schema}.backlog_settings AS stored VALUES ($1, $2)
            ON CONFLICT (name) DO UPDATE SET value = stored.value RETURNING value";
        let session = self.begin().await?;
        let row = session.rows(insert, &[&name, &value]).await?.pop();
        let row = row.ok_or_else(|| ParkingError::damaged("a setting was not stored"))?;
        Ok(session.commit(row).await?.try_get(0)?)
    }

    pub(crate) async fn last_position(&self) -> Result<Option<String>, ParkingError> {
        let sql = "SELECT max(position) FROM {schema}.backlog_events";
        let row = self.read(sql, &[]).await?.pop();
        Ok(row.map_or(Ok(None), |row| row.try_get(0))?)
    }
}
