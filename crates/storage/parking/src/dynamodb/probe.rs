//! Tests the permissions on a parking table without changing it. IAM authorizes a transaction by the actions that it contains.

use hookgate_aws_client::probe::{FALSE_CONDITION, Probes};

use super::DynamoParking;
use super::record::primary_key;

/// The sort key of the probes, and a partition that has no items.
const PROBE_KEY: &str = "~check";

const EXPECTED_ERRORS: [&str; 1] = ["ConditionalCheckFailedException"];

impl DynamoParking {
    /// Tries the actions that read.
    pub async fn probe_reads(&self) -> Probes {
        let get = self.client.get_item().table_name(&self.table);
        let get = get.set_key(Some(primary_key(PROBE_KEY, PROBE_KEY)));
        let (get, query) = tokio::join!(get.send(), self.partition_query(PROBE_KEY).send());
        let mut probes = Probes::new(format!("`{}`", self.table));
        probes.add_call("dynamodb:GetItem", get, &[]);
        probes.add_call("dynamodb:Query", query, &[]);
        probes
    }

    /// Tries the actions that write.
    pub async fn probe_writes(&self) -> Probes {
        let update = self.client.update_item().table_name(&self.table);
        let update = update.set_key(Some(primary_key(PROBE_KEY, PROBE_KEY)));
        let (mut probes, update) = tokio::join!(
            self.put_and_delete(PROBE_KEY, format!("`{}`", self.table)),
            update.condition_expression(FALSE_CONDITION).send()
        );
        probes.add_call("dynamodb:UpdateItem", update, &EXPECTED_ERRORS);
        probes
    }

    /// Tries only the writes with which gateways share rates.
    pub async fn probe_rate_reports(&self) -> Probes {
        let partition = "rates#gateways";
        let resource = format!("the partition `{partition}` of `{}`", self.table);
        self.put_and_delete(partition, resource).await
    }

    async fn put_and_delete(&self, partition: &str, resource: String) -> Probes {
        let key = || Some(primary_key(partition, PROBE_KEY));
        let put = self.client.put_item().table_name(&self.table);
        let delete = self.client.delete_item().table_name(&self.table);
        let (put, delete) = tokio::join!(
            Box::pin(
                put.set_item(key())
                    .condition_expression(FALSE_CONDITION)
                    .send()
            ),
            Box::pin(
                delete
                    .set_key(key())
                    .condition_expression(FALSE_CONDITION)
                    .send()
            )
        );
        let mut probes = Probes::new(resource);
        probes.add_call("dynamodb:PutItem", put, &EXPECTED_ERRORS);
        probes.add_call("dynamodb:DeleteItem", delete, &EXPECTED_ERRORS);
        probes
    }
}
