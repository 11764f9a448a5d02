//! The methods of a [`Gateway`] for tests, which panic if they fail.

use std::path::Path;

use serde_json::Value;
use tokio::process::Command;

use super::Gateway;
use crate::admin;
use crate::poll::until;
use crate::provider::{Connection, Response, Signed};

impl Gateway {
    /// Like [`Self::start`], for a gateway that must start.
    pub async fn serve(directory: &Path, environment: &[(&str, &str)]) -> Self {
        let started = Box::pin(Self::start(directory, environment)).await;
        started.unwrap_or_else(|error| panic!("{error}"))
    }

    /// Like [`Self::spawn`], for a gateway that must start.
    pub async fn launch(command: Command, directory: &Path) -> Self {
        let started = Box::pin(Self::spawn(command, directory)).await;
        started.unwrap_or_else(|error| panic!("{error}"))
    }

    /// Sends SIGTERM and asserts that the gateway exits successfully.
    pub async fn stop(self) {
        let status = self.terminate().await.expect("an exit status");
        assert!(status.success(), "{status}");
    }

    /// Sends a webhook on a new connection.
    pub async fn send(&self, request: &Signed) -> Response {
        Connection::to(self.ingress).send(request).await
    }

    /// Sends a webhook on a new connection, and returns the status of the response.
    pub async fn status_of(&self, request: &Signed) -> u16 {
        self.send(request).await.status
    }

    /// Sends a webhook on a new connection, and asserts the status of the response.
    pub async fn assert_status(&self, request: &Signed, status: u16) {
        let mut connection = Connection::to(self.ingress);
        connection.assert_status(request, status).await;
    }

    /// Returns a page of the admin listener.
    pub async fn admin_page(&self, path: &str) -> String {
        admin::get(self.admin, path).await.1
    }

    /// Returns a JSON page of the admin listener.
    pub async fn json(&self, path: &str) -> Value {
        serde_json::from_str(&self.admin_page(path).await).expect("JSON")
    }

    /// Returns the body of `/readyz`.
    pub async fn readiness(&self) -> Value {
        self.json("/readyz").await
    }

    /// Returns every message in the queue, in order.
    pub async fn queued_events(&self) -> Vec<Value> {
        self.events().await.expect("the queue is readable")
    }

    /// Returns the number of configuration reloads that had `result`.
    pub async fn reload_count(&self, result: &str) -> i64 {
        let name = format!("hookgate_reloads_total{{result=\"{result}\"}}");
        self.metric(&name).await.unwrap_or(0)
    }

    /// Asserts the current value of a metric.
    pub async fn assert_metric(&self, name: &str, value: i64) {
        assert_eq!(self.metric(name).await.expect(name), value, "{name}");
    }

    /// Waits until a metric has `value`.
    pub async fn until_metric(&self, name: &str, value: i64) {
        let has_value = async || self.metric(name).await.ok() == Some(value);
        until(&format!("{name} is {value}"), has_value).await;
    }

    /// Waits until a page of the admin listener contains `text`.
    pub async fn until_page(&self, path: &str, text: &str) {
        until(text, async || self.admin_page(path).await.contains(text)).await;
    }

    /// Waits until the queue is empty.
    pub async fn until_dequeued(&self) {
        let is_empty = async || self.queued_events().await.is_empty();
        until("the queue is empty", is_empty).await;
    }

    /// Waits until SIGSTOP has suspended the gateway.
    pub async fn until_suspended(&self) {
        let is_suspended = async || self.is_stopped().expect("a running process");
        until("the gateway is suspended", is_suspended).await;
    }
}
