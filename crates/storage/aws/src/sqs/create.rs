//! Creates queues in an emulator, as Terraform does on AWS. An existing queue keeps its attributes.

use aws_sdk_sqs::operation::create_queue::CreateQueueError;
use aws_sdk_sqs::types::QueueAttributeName;
use hookgate_aws_client as aws;

use super::SqsQueue;

impl SqsQueue {
    /// Creates the queues and their dead-letter queues. `dead_letters` is the URL of the shared queue's, if it is configured.
    pub async fn create_queues(
        &self,
        dead_letters: Option<&str>,
        max_receives: u32,
    ) -> Result<(), String> {
        let separate = self.settings.separate.iter();
        let separate = separate.map(|queue| (&queue.url, queue.dead_letters.as_deref()));
        for (url, dead_letters) in std::iter::once((&self.url, dead_letters)).chain(separate) {
            let stem = url.strip_suffix(".fifo").unwrap_or(url);
            let default_dead_letter_url = format!("{stem}-dead.fifo");
            let dead_letters = self
                .create(dead_letters.unwrap_or(&default_dead_letter_url), None)
                .await?;
            let attributes = self.attributes(&dead_letters).await;
            let attributes = attributes.map_err(|error| aws::failure(&error).to_string())?;
            let policy = serde_json::json!({
                "deadLetterTargetArn": attributes.get(&QueueAttributeName::QueueArn),
                "maxReceiveCount": max_receives,
            });
            self.create(&format!("{stem}.fifo"), Some(policy.to_string()))
                .await?;
        }
        Ok(())
    }

    /// Creates the queue that `url` names, and returns the emulator's URL for it.
    async fn create(&self, url: &str, redrive: Option<String>) -> Result<String, String> {
        let mut request = self
            .client
            .create_queue()
            .queue_name(url.rsplit('/').next().unwrap_or_default())
            .attributes(QueueAttributeName::FifoQueue, "true")
            .attributes(QueueAttributeName::DeduplicationScope, "messageGroup")
            .attributes(QueueAttributeName::FifoThroughputLimit, "perMessageGroupId");
        if let Some(policy) = redrive {
            request = request.attributes(QueueAttributeName::RedrivePolicy, policy);
        }
        match request.send().await {
            Ok(created) => Ok(created.queue_url.unwrap_or_default()),
            Err(error) => match error.as_service_error() {
                Some(CreateQueueError::QueueNameExists(_)) => Ok(url.to_owned()),
                _ => Err(aws::failure(&error).to_string()),
            },
        }
    }
}
