# Prometheus alert rules for gateways and workers. See docs/operations/monitoring.md.
#
# Every process reports the totals of a shared queue, spill or parking store, so those gauges use `max`, not `sum`.
groups:
  - name: hookgate-processes
    rules:
      - alert: HookgateDown
        expr: >-
          up == 0 and on (job, instance)
          (last_over_time(hookgate_connections[1d]) or last_over_time(hookgate_worker_in_flight[1d]))
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          description: Check the process, its admin listener and admin.token.

      - alert: HookgateMetricsAbsent
        expr: absent(hookgate_connections)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: No gateway reports metrics.
          description: Check the gateways and the scrape configuration.

      - alert: HookgateWorkersAbsent
        expr: >-
          count by (job) (last_over_time(hookgate_worker_in_flight[1d]))
          unless count by (job) (hookgate_worker_in_flight)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: All workers have stopped reporting metrics.
          description: Start a worker. Events are waiting in the queue.

      - alert: HookgateReloadRejected
        expr: >-
          max by (job) (hookgate_reload_refused) > 0
          or max by (job) (hookgate_worker_reload_refused) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The new configuration is rejected, and the previous one stays in use.
          description: Fix the error in the log before the next restart.

      - alert: HookgatePayloadStoreFailing
        expr: >-
          max by (job) (rate(hookgate_payload_errors_total[5m])) > 0
          or max by (job) (rate(hookgate_worker_payload_errors_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Operations on the payload store are failing.
          description: See docs/guides/limits.md#large-events.

      - alert: HookgateHistoryBehind
        expr: max by (job) (hookgate_history_behind) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The history store is failing or too slow.
          description: See docs/guides/history.md.

      - alert: HookgateTraceExportFailing
        expr: max by (job) (rate(hookgate_trace_export_failures_total[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Spans cannot be exported.
          description: Check the collector and the OTEL_* variables. Events are not affected.

      - alert: HookgateControlStoreUnreachable
        expr: max by (job) (hookgate_control_unreachable) > 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: Changes to tenants are not applied.
          description: See docs/operations/several-machines.md#the-control-store.

      - alert: HookgateRateSharingFailing
        expr: >-
          max by (job) (hookgate_rate_sharing_failing) > 0
          or max by (job) (hookgate_worker_rate_sharing_failing) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Rate limits are divided equally between the processes, instead of by demand.
          description: Check the parking store. See docs/guides/limits.md#rates-in-a-fleet.

  - name: hookgate-certificates
    rules:
      - alert: HookgateCertificateExpiring
        expr: max by (job, instance, certificate) (hookgate_tls_certificate_expiring) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The certificate {{ $labels.certificate }} of {{ $labels.instance }} expires soon.
          description: Renew the certificate.

      - alert: HookgateCertificateExpiryImminent
        expr: >-
          hookgate_tls_certificate_expiry_timestamp_seconds - time() < 86400
          and hookgate_tls_certificate_expiring == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The certificate {{ $labels.certificate }} of {{ $labels.instance }} has expired or expires within a day.
          description: Renew the certificate now.

      - alert: HookgateCertificateRenewalFailing
        expr: max by (job, instance, certificate) (hookgate_tls_certificate_renewal_failing) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The certificate {{ $labels.certificate }} of {{ $labels.instance }} cannot be replaced.
          description: The log says why the new certificate was rejected or could not be ordered.

  - name: hookgate-gateway
    rules:
      - alert: HookgateDeliveriesFailing
        expr: >-
          sum by (job) (rate(hookgate_deliveries_total{outcome=~"unavailable|plugin-fault"}[5m]))
          / sum by (job) (rate(hookgate_deliveries_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: More than 5% of deliveries fail because of a backend or a plugin.
          description: See /readyz and the log.

      - alert: HookgateOverloaded
        expr: >-
          sum by (job) (rate(hookgate_deliveries_total{outcome="overloaded"}[5m]))
          / sum by (job) (rate(hookgate_deliveries_total[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: More than 5% of deliveries are rejected because of a limit.
          description: Add workers, or see docs/guides/limits.md.

      - alert: HookgateResponsesSlow
        expr: >-
          sum by (job) (rate(hookgate_slow_answers_total[5m]))
          / sum by (job) (rate(hookgate_deliveries_total[5m])) > 0.01
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: More than 1% of responses take over a second.
          description: The dashboard shows which step is slow.

      - alert: HookgateSourcesUnavailable
        expr: max by (job) (hookgate_sources_unavailable) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: A source is unavailable.
          description: The log names the missing plugin or secret.

      - alert: HookgateSourceSilent
        # `min`, because a gateway without a parking store counts only its own events.
        expr: min by (job, tenant, source) (hookgate_source_silent) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The source {{ $labels.tenant }}/{{ $labels.source }} has accepted no event for its expect_every.
          description: Check the URL, the secret and the failed deliveries at the provider. See docs/guides/failures.md#silent-sources.

      - alert: HookgateRecoveryFailing
        # `min`, because one gateway that reaches the parking store is enough. 15 minutes span three runs by default.
        expr: min by (job, tenant, source) (hookgate_recovery_failing) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The missed webhooks of the source {{ $labels.tenant }}/{{ $labels.source }} cannot be recovered.
          description: The log names the cause, such as a revoked credential or a disabled webhook. See docs/guides/failures.md#recovering-missed-webhooks.

      - alert: HookgateWebhookLacksTypes
        # 30 minutes span two runs by default, which leaves time to change a route and then the webhook.
        expr: min by (job, tenant, source) (hookgate_webhook_missing_types) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The provider's webhook for the source {{ $labels.tenant }}/{{ $labels.source }} lacks event types that routes name.
          description: The log names the types. Select them at the provider. See docs/guides/failures.md#checking-the-providers-webhook.

      - alert: HookgateClaimsUnsettled
        expr: sum by (job) (rate(hookgate_unsettled_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Accepted events cannot be recorded in the claim store.
          description: Check the claim store. Retries of these events may be queued again.

      - alert: HookgateBackpressure
        expr: max by (job) (hookgate_pressure) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The queue is so deep that new events are limited.
          description: Add workers or repair the consumers.

      - alert: HookgateQueueOld
        expr: max by (job) (hookgate_oldest_message_seconds{queue!="events-dead.fifo"}) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A message has been in the queue for more than 15 minutes.
          description: Check the workers or consumers.

      - alert: HookgateDeadLetters
        expr: max by (job) (hookgate_dead_letters) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The dead-letter queue has messages.
          description: Check the workers, which park dead letters. For other consumers, see docs/guides/consuming.md#the-embedded-queue.

      - alert: HookgateDiskFull
        expr: max by (job, instance) (hookgate_disk_full) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The embedded queue of {{ $labels.instance }} rejects new events.
          description: Free disk space.

      - alert: HookgateStorageMaintenanceFailing
        expr: max by (job, instance) (increase(hookgate_storage_maintenance_failures_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The embedded database of {{ $labels.instance }} cannot free disk space.
          description: The log names the file and the error. See docs/design/embedded-storage.md.

  - name: hookgate-spill
    rules:
      - alert: HookgateSpillOld
        expr: max by (job) (hookgate_spill_oldest_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: An event has been in the spill for more than 5 minutes.
          description: Check the queue, the claim store and the limits. See docs/guides/limits.md#the-spill.

      - alert: HookgateSpillRejected
        expr: sum by (job) (rate(hookgate_spill_rejected_total[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: Deliveries could be neither queued nor spilled.
          description: Check the payload store and max_spill, then ask the provider to redeliver.

      - alert: HookgateSpillDamaged
        expr: max by (job) (hookgate_spill_damaged) > 0
        labels: { severity: warning }
        annotations:
          summary: The spill has damaged objects.
          description: See docs/guides/limits.md#the-spill.

  - name: hookgate-worker
    rules:
      - alert: HookgateDeliverySlow
        expr: histogram_quantile(0.95, sum by (job, le) (rate(hookgate_worker_delivery_seconds_bucket[5m]))) > 60
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The 95th percentile of the time from receipt to delivery is above a minute.
          description: Check the queue depth, the backlogs and the failed attempts.

      - alert: HookgateBacklogOld
        expr: max by (job, destination) (hookgate_worker_backlog_oldest_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: An event has been in the backlog of {{ $labels.destination }} for more than 5 minutes.
          description: Repair or resume the destination. See docs/guides/failures.md#the-backlog.

      - alert: HookgateCircuitOpen
        expr: max by (job, destination) (hookgate_worker_circuit_open unless hookgate_worker_destination_paused == 1) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The circuit breaker of {{ $labels.destination }} is open.
          description: Repair the destination. Its events are waiting.

      # One tenant's outage is only a warning. Many at once suggest a cause on your side.
      - alert: HookgateTenantBacklogs
        expr: count by (job) (max by (job, destination) (hookgate_worker_backlog_oldest_seconds{destination=~".+/.+"}) > 300) > 5
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: More than 5 destinations of tenants have a backlog that is older than 5 minutes.
          description: Check DNS, the proxy and the network path. See docs/operations/alarms.md#worker-tenant-backlogs.

      # A worker of an earlier release reports only the total, which includes keys that tenants can retry themselves.
      - alert: HookgateKeysParked
        expr: max by (job) (hookgate_worker_operator_parked_keys or hookgate_worker_parked_keys) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Ordering keys are parked until an operator acts.
          description: See docs/guides/failures.md#parked-keys.

      - alert: HookgateParkingStoreFailing
        expr: sum by (job) (rate(hookgate_worker_parking_failures_total[5m])) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: Calls to the parking store are failing.
          description: See the log. Events are waiting in the queue.

      - alert: HookgateReceiveFailing
        expr: sum by (job) (rate(hookgate_worker_pull_failures_total[5m])) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: Workers cannot receive messages.
          description: Check the queue and the credentials.

      - alert: HookgateOutboxOld
        expr: max by (job, destination) (hookgate_worker_outbox_oldest_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A row for {{ $labels.destination }} has been in the outbox for more than 5 minutes.
          description: See docs/guides/postgres.md#the-outbox.
