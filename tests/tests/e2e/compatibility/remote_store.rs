//! Creates, saves and loads a DynamoDB table or a PostgreSQL database. A store in a file starts no server.

use std::fs;
use std::path::Path;

use hookgate_backends::aws::Aws;
use hookgate_backends::postgres::{self, Postgres, Sql};
use tokio::process::Command;

use super::deployment::{ParkingStore, read_json, write_json};
use super::items;
use crate::remote::site::emulator;
use crate::worker::create_table;

/// A test's own table or database, if its store needs one.
pub enum RemoteStore {
    None,
    DynamoDb {
        client: aws_sdk_dynamodb::Client,
        /// The account id in the AWS emulator.
        account: String,
    },
    Postgres(Box<Sql>),
}

impl RemoteStore {
    /// Creates an empty table or database.
    pub async fn create(store: ParkingStore) -> Self {
        match store {
            ParkingStore::File => Self::None,
            ParkingStore::DynamoDb => {
                let account = Aws::account();
                let client = create_table(&emulator().endpoint(), &account).await;
                Self::DynamoDb { client, account }
            }
            ParkingStore::Postgres => {
                let database = Postgres::shared().database().await.expect("a database");
                Self::Postgres(Box::new(database))
            }
        }
    }

    /// Replaces the placeholder for the store's address in a configuration.
    pub fn configure(&self, text: &str) -> String {
        match self {
            Self::None => text.to_owned(),
            Self::DynamoDb { .. } => text.replace("@DYNAMODB@", &emulator().endpoint()),
            Self::Postgres(database) => text.replace("@POSTGRES@", &database.url),
        }
    }

    /// Returns the AWS credentials. Every program gets some, so that the SDK never searches for others.
    pub fn environment(&self) -> [(&str, &str); 3] {
        let account = match self {
            Self::DynamoDb { account, .. } => account.as_str(),
            Self::None | Self::Postgres(_) => "unused",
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
            Self::None | Self::DynamoDb { .. } => panic!("the store is not in PostgreSQL"),
        }
    }

    /// Fills the store from a directory of fixtures.
    pub async fn load(&self, fixtures: &Path) {
        match self {
            Self::None => {}
            Self::DynamoDb { client, .. } => {
                let items = read_json(&fixtures.join("items.json"));
                for item in items.as_array().expect("items") {
                    let put = client.put_item().table_name("parking");
                    let put = put.set_item(Some(items::from_json(item)));
                    put.send().await.expect("the item is stored");
                }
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
            Self::DynamoDb { client, .. } => {
                let scan = client.scan().table_name("parking").send().await;
                let scan = scan.expect("the items");
                let items_json = scan.items().iter().map(items::to_json).collect();
                write_json(&fixtures.join("items.json"), &items_json);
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
