//! Reads the state of an event and its key, which every event needs before its delivery.

use hookgate_backlog::ParkingError;
use hookgate_backlog::store::KeyLookup;
use hookgate_interfaces::failure::Failure;
use hookgate_postgres_client::batch::StatementBatcher;
use tokio_postgres::Row;

use super::PostgresParking;

const LOOKUP_SQL: &str = "
    SELECT (SELECT done FROM {schema}.parking_progress WHERE effect = $2),
        ARRAY(SELECT record FROM {schema}.backlog_keys WHERE key = $1 ORDER BY destination)";

/// [`LOOKUP_SQL`] for several events.
const BATCH_LOOKUP_SQL: &str = "
    SELECT (SELECT done FROM {schema}.parking_progress WHERE effect = e.effect),
        ARRAY(SELECT record FROM {schema}.backlog_keys WHERE key = e.key ORDER BY destination)
    FROM unnest($1, $2) WITH ORDINALITY AS e (key, effect, number) ORDER BY number";

/// Each input is a key and an effect. A statement starts after all of its calls, so none of them reads an older state
/// than it would alone.
pub(super) type LookupBatcher = StatementBatcher<(String, String), Result<Row, ParkingError>>;

fn parse(row: &Row, records: Vec<&str>) -> Result<KeyLookup, ParkingError> {
    Ok(KeyLookup {
        done: row.try_get::<_, Option<_>>(0)?.unwrap_or_default(),
        records: records
            .into_iter()
            .map(serde_json::from_str)
            .collect::<Result<_, _>>()?,
    })
}

impl PostgresParking {
    pub(super) async fn look_up(
        &self,
        key: &str,
        idempotency_key: &str,
    ) -> Result<KeyLookup, ParkingError> {
        let input = (key.to_owned(), idempotency_key.to_owned());
        let row = match self.lookups.call(input, |all| self.read_all(all)).await {
            Some(row) => row?,
            None => self.read_one(LOOKUP_SQL, key, idempotency_key).await?,
        };
        parse(&row, row.try_get(1)?)
    }

    async fn read_one(
        &self,
        sql: &str,
        key: &str,
        idempotency_key: &str,
    ) -> Result<Row, ParkingError> {
        let row = self.read(sql, &[&key, &idempotency_key]).await?.pop();
        row.ok_or_else(|| ParkingError::damaged("the lookup of a key returned no row"))
    }

    async fn read_all(&self, inputs: Vec<(String, String)>) -> Vec<Result<Row, ParkingError>> {
        let (keys, idempotency_keys): (Vec<_>, Vec<_>) = inputs.into_iter().unzip();
        match self
            .read(BATCH_LOOKUP_SQL, &[&&keys[..], &&idempotency_keys[..]])
            .await
        {
            Ok(rows) => rows.into_iter().map(Ok).collect(),
            // The server may have rejected the text of one event, which must not block the others.
            Err(ParkingError::Postgres(Failure::Permanent(_))) => Vec::new(),
            Err(error) => keys.iter().map(|_| Err(error.duplicate())).collect(),
        }
    }
}
