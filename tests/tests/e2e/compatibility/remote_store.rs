//! Creates, saves and loads the stores in DynamoDB, SQS, PostgreSQL and Redis. A store in a file starts no server.

use std::fs;
use std::path::Path;

use aws_sdk_dynamodb::types::AttributeValue;
use hookgate_backends::aws::Aws;
use hookgate_backends::postgres::{self, Postgres, Sql};
use hookgate_backends::redis::Redis;
use serde_json::json;
use tokio::process::Command;

use super::deployment::{Stores, read_json, write_json};
use super::dynamodb_items::{self, Item};
use super::sqs_messages::Queue;
use crate::remote::site::emulator;
use crate::worker::create_table;

/// Each table, and the file that has its items.
const PARKING_TABLE: (&str, &str) = ("parking", "items.json");
const CLAIMS_TABLE: (&str, &str) = ("claims", "claims.json");

/// Returns a JSON object with the `DUMP` of each key, in hexadecimal.
const DUMP_KEYS: &str = "
    local keys = {}
    for _, key in ipairs(redis.call('KEYS', '*')) do
        keys[key] = redis.call('DUMP', key):gsub('.', function(byte) return ('%02x'):format(byte:byte()) end)
    end
    return cjson.encode(keys)";

/// Stores the result of [`DUMP_KEYS`], with a lifetime of a day.
const RESTORE_KEYS: &str = "
    for key, hex in pairs(cjson.decode(ARGV[1])) do
        local dump = hex:gsub('..', function(digits) return string.char(tonumber(digits, 16)) end)
        redis.call('RESTORE', key, 86400000, dump)
    end
    return 1";

/// A test's own tables, database or server, if its stores need one.
pub enum RemoteStore {
    None,
    DynamoDb {
        client: aws_sdk_dynamodb::Client,
        /// The account id in the AWS emulator.
        account: String,
        /// Only together with a table of claims.
        queue: Option<Box<Queue>>,
    },
    Postgres(Box<Sql>),
    Redis(Box<Redis>),
}

impl RemoteStore {
    /// Creates an empty table or database.
    pub async fn create(store: Stores) -> Self {
        match store {
            Stores::File => Self::None,
            Stores::DynamoDb | Stores::Aws => {
                let account = Aws::account();
                let client = create_table(&emulator().endpoint(), &account).await;
                let queue = (store == Stores::Aws)
                    .then(|| Queue::new(&emulator().endpoint(), &account).into());
                Self::DynamoDb {
                    client,
                    account,
                    queue,
                }
            }
            Stores::Redis => Self::Redis(Redis::start(&[]).expect("a server").into()),
            Stores::Postgres | Stores::Fleet => {
                let database = Postgres::shared().database().await.expect("a database");
                Self::Postgres(Box::new(database))
            }
        }
    }

    /// Replaces the placeholder for the store's address in a configuration.
    pub fn configure(&self, text: &str) -> String {
        match self {
            Self::None => text.to_owned(),
            Self::DynamoDb { queue, .. } => text
                .replace("@DYNAMODB@", &emulator().endpoint())
                .replace("@SQS@", queue.as_ref().map_or("", |queue| &queue.url)),
            Self::Redis(server) => text.replace("@REDIS@", &server.url()),
            Self::Postgres(database) => text.replace("@POSTGRES@", &database.url),
        }
    }

    pub async fn remove_parking_setting(&self, name: &str) {
        match self {
            Self::DynamoDb { client, .. } => {
                let text = |text: &str| AttributeValue::S(text.into());
                let request = client.delete_item().table_name(PARKING_TABLE.0);
                let request = request.key("pk", text("settings")).key("sk", text(name));
                request.send().await.expect("the setting is removed");
            }
            Self::Postgres(database) => {
                let sql = format!("DELETE FROM hookgate.backlog_settings WHERE name = '{name}'");
                database.query(&sql).await;
            }
            Self::None | Self::Redis(_) => panic!("the parking store is a file"),
        }
    }

    /// Leases every key that is marked for retry, as a worker of 0.4.0 does at each poll.
    pub async fn poll_as_old_worker(&self) {
        match self {
            Self::DynamoDb { client, .. } => {
                let text = |text: &str| AttributeValue::S(text.into());
                let query = client.query().table_name(PARKING_TABLE.0);
                let query = query.key_condition_expression("pk = :keys");
                let keys = query
                    .expression_attribute_values(":keys", text("keys"))
                    .send();
                for key in keys.await.expect("the keys are read").items() {
                    let lease = client.update_item().table_name(PARKING_TABLE.0);
                    let lease = lease.key("pk", text("keys")).key("sk", key["sk"].clone());
                    // The condition fails if the key is gone, or is not marked.
                    let _ = lease
                        .update_expression("SET #worker = :worker")
                        .condition_expression("#state = :retry")
                        .expression_attribute_names("#worker", "worker")
                        .expression_attribute_names("#state", "state")
                        .expression_attribute_values(":worker", text("old"))
                        .expression_attribute_values(":retry", text("retry"))
                        .send()
                        .await;
                }
            }
            Self::Postgres(database) => {
                let lease = "UPDATE hookgate.parked_keys SET taken_by = 'old' WHERE is_retried";
                database.query(lease).await;
            }
            Self::None | Self::Redis(_) => panic!("the parking store is a file"),
        }
    }

    /// Stores only the fixtures' keys that are parked for all destinations, as a worker of 0.4.0 parks them.
    pub async fn park_as_old_worker(&self, fixtures: &Path) {
        match self {
            Self::DynamoDb { .. } => {
                let mut items = parking_items(fixtures);
                items.retain(|item| item["pk"].as_s().is_ok_and(|pk| pk.starts_with("key")));
                self.put_parking_items(items).await;
            }
            Self::Postgres(database) => {
                let dump = fs::read_to_string(fixtures.join("dump.sql")).expect("a dump");
                for table in ["parked_keys", "parked_events"] {
                    let insert = format!("INSERT INTO hookgate.{table} ");
                    for line in dump.lines().filter(|line| line.starts_with(&insert)) {
                        database.query(line).await;
                    }
                }
            }
            Self::None | Self::Redis(_) => panic!("the parking store is a file"),
        }
    }

    pub async fn put_parking_items(&self, items: Vec<Item>) {
        let Self::DynamoDb { client, .. } = self else {
            panic!("the parking store is not in DynamoDB")
        };
        put_items(client, PARKING_TABLE.0, items).await;
    }

    /// Returns the AWS credentials. Every program gets some, so that the SDK never searches for others.
    pub fn environment(&self) -> [(&str, &str); 3] {
        let account = match self {
            Self::DynamoDb { account, .. } => account.as_str(),
            Self::None | Self::Postgres(_) | Self::Redis(_) => "unused",
        };
        [
            ("AWS_ACCESS_KEY_ID", account),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ]
    }

    pub fn database(&self) -> &Sql {
        match self {
            Self::Postgres(database) => database,
            Self::None | Self::DynamoDb { .. } | Self::Redis(_) => {
                panic!("the store is not in PostgreSQL")
            }
        }
    }

    /// Fills the store from a directory of fixtures.
    pub async fn load(&self, fixtures: &Path) {
        match self {
            Self::None => {}
            Self::DynamoDb { client, queue, .. } => {
                load_table(client, PARKING_TABLE, fixtures).await;
                if let Some(queue) = queue {
                    load_table(client, CLAIMS_TABLE, fixtures).await;
                    let messages = read_json(&fixtures.join("messages.json"));
                    queue
                        .fill(serde_json::from_value(messages).expect("messages"))
                        .await;
                }
            }
            Self::Redis(server) => {
                let keys = read_json(&fixtures.join("keys.json")).to_string();
                server
                    .execute(&["EVAL", RESTORE_KEYS, "0", &keys])
                    .expect("the keys are stored");
            }
            Self::Postgres(database) => {
                let dump = fs::read_to_string(fixtures.join("dump.sql")).expect("a dump");
                database.query(&dump).await;
            }
        }
    }

    /// Writes the store into a directory of fixtures. No worker may be running.
    pub async fn save(&self, fixtures: &Path) {
        match self {
            Self::None => {}
            Self::DynamoDb { client, queue, .. } => {
                save_table(client, PARKING_TABLE, fixtures).await;
                if let Some(queue) = queue {
                    save_table(client, CLAIMS_TABLE, fixtures).await;
                    write_json(&fixtures.join("messages.json"), &json!(queue.drain().await));
                }
            }
            Self::Redis(server) => {
                let keys = server.execute(&["EVAL", DUMP_KEYS, "0"]).expect("the keys");
                write_json(
                    &fixtures.join("keys.json"),
                    &serde_json::from_str(&keys).expect("JSON"),
                );
            }
            Self::Postgres(database) => {
                let mut dump = Command::new(postgres::program("pg_dump").expect("pg_dump"));
                dump.args(["--no-owner", "--inserts", &database.url]);
                let dump = dump.output().await.expect("pg_dump runs");
                assert!(dump.status.success(), "{dump:?}");
                let dump = String::from_utf8(dump.stdout).expect("text");
                // Lines with a backslash are commands of psql, not SQL.
                let sql = dump.split_inclusive('\n').filter(|l| !l.starts_with('\\'));
                fs::write(fixtures.join("dump.sql"), sql.collect::<String>()).expect("a file");
            }
        }
    }
}

/// Returns the items of the parking table in a directory of fixtures.
pub fn parking_items(fixtures: &Path) -> Vec<Item> {
    read_items(&fixtures.join(PARKING_TABLE.1))
}

fn read_items(file: &Path) -> Vec<Item> {
    let items = read_json(file);
    let items = items.as_array().expect("items").iter();
    items.map(dynamodb_items::from_json).collect()
}

async fn put_items(client: &aws_sdk_dynamodb::Client, table: &str, items: Vec<Item>) {
    for item in items {
        let put = client.put_item().table_name(table).set_item(Some(item));
        put.send().await.expect("the item is stored");
    }
}

async fn load_table(
    client: &aws_sdk_dynamodb::Client,
    (table, file): (&str, &str),
    fixtures: &Path,
) {
    put_items(client, table, read_items(&fixtures.join(file))).await;
}

async fn save_table(
    client: &aws_sdk_dynamodb::Client,
    (table, file): (&str, &str),
    fixtures: &Path,
) {
    let scan = client
        .scan()
        .table_name(table)
        .send()
        .await
        .expect("the items");
    let items = scan.items().iter().map(dynamodb_items::to_json).collect();
    write_json(&fixtures.join(file), &items);
}
