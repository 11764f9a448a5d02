# For each alert, series with one sample per minute in promtool's notation. At `minute`, the alert must be firing with
# `labels` for the series in `firing`, and must not be firing for those in `quiet`. An alert can have a list of such
# cases. monitoring.py runs them.

HookgateDown:
  minute: 8
  labels: { job: a, instance: b }
  firing:
    up{job="a",instance="b"}: 1 0+0x60
    hookgate_worker_in_flight{job="a",instance="b"}: 0 stale
  quiet:
    up{job="a",instance="b"}: 1+0x60
    hookgate_worker_in_flight{job="a",instance="b"}: 0+0x60
    up{job="other"}: 0+0x60

HookgateMetricsAbsent:
  minute: 8
  labels: {}
  firing:
    hookgate_connections{job="a"}: 0 stale
  quiet:
    hookgate_connections{job="a"}: 0+0x60

HookgateWorkersAbsent:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_worker_in_flight{job="a",instance="b"}: 0 stale
  quiet:
    hookgate_worker_in_flight{job="a",instance="b"}: 0 stale
    hookgate_worker_in_flight{job="a",instance="new"}: _ 0+0x60

HookgateReloadRejected:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_reload_refused{job="a"}: 0+0x60
    hookgate_worker_reload_refused{job="a"}: 1+0x60
  quiet:
    hookgate_reload_refused{job="a"}: 0+0x60
    hookgate_worker_reload_refused{job="a"}: 0+0x60

HookgatePayloadStoreFailing:
  minute: 13
  labels: { job: a }
  firing:
    hookgate_payload_errors_total{job="a"}: 0+0x60
    hookgate_worker_payload_errors_total{job="a"}: 0+1x60
  quiet:
    hookgate_payload_errors_total{job="a"}: 0+0x60
    hookgate_worker_payload_errors_total{job="a"}: 0+0x60

HookgateHistoryBehind:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_history_behind{job="a"}: 1+0x60
  quiet:
    hookgate_history_behind{job="a"}: 0+0x60

HookgateTraceExportFailing:
  minute: 18
  labels: { job: a }
  firing:
    hookgate_trace_export_failures_total{job="a"}: 0+1x60
  quiet:
    hookgate_trace_export_failures_total{job="a"}: 0+0x60

HookgateControlStoreUnreachable:
  minute: 6
  labels: { job: a }
  firing:
    hookgate_control_unreachable{job="a"}: 1+0x60
  quiet:
    hookgate_control_unreachable{job="a"}: 0+0x60

HookgateRateSharingFailing:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_rate_sharing_failing{job="a"}: 0+0x60
    hookgate_worker_rate_sharing_failing{job="a"}: 1+0x60
  quiet:
    hookgate_rate_sharing_failing{job="a"}: 0+0x60
    hookgate_worker_rate_sharing_failing{job="a"}: 1 1 0+0x60

HookgateCertificateExpiring:
  minute: 18
  labels: { job: a, instance: b, certificate: server }
  firing:
    hookgate_tls_certificate_expiring{job="a",instance="b",certificate="server"}: 1+0x60
  quiet:
    hookgate_tls_certificate_expiring{job="a",instance="b",certificate="server"}: 0+0x60

HookgateCertificateExpiryImminent:
  minute: 8
  labels: { job: a, instance: b, certificate: server }
  firing:
    hookgate_tls_certificate_expiry_timestamp_seconds{job="a",instance="b",certificate="server"}: 80000+0x60
    hookgate_tls_certificate_expiring{job="a",instance="b",certificate="server"}: 1+0x60
  quiet:
    hookgate_tls_certificate_expiry_timestamp_seconds{job="a",instance="b",certificate="server"}: 200000+0x60
    hookgate_tls_certificate_expiring{job="a",instance="b",certificate="server"}: 1+0x60
    hookgate_tls_certificate_expiry_timestamp_seconds{certificate="api"}: 80000+0x60
    hookgate_tls_certificate_expiring{certificate="api"}: 0+0x60

HookgateCertificateRenewalFailing:
  minute: 18
  labels: { job: a, instance: b, certificate: server }
  firing:
    hookgate_tls_certificate_renewal_failing{job="a",instance="b",certificate="server"}: 1+0x60
  quiet:
    hookgate_tls_certificate_renewal_failing{job="a",instance="b",certificate="server"}: 0+0x60

HookgateDeliveriesFailing:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_deliveries_total{job="a",outcome="accepted"}: 0+94x60
    hookgate_deliveries_total{job="a",outcome="unavailable"}: 0+6x60
  quiet:
    hookgate_deliveries_total{job="a",outcome="accepted"}: 0+96x60
    hookgate_deliveries_total{job="a",outcome="unavailable"}: 0+4x60

HookgateOverloaded:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_deliveries_total{job="a",outcome="accepted"}: 0+94x60
    hookgate_deliveries_total{job="a",outcome="overloaded"}: 0+6x60
  quiet:
    hookgate_deliveries_total{job="a",outcome="accepted"}: 0+96x60
    hookgate_deliveries_total{job="a",outcome="overloaded"}: 0+4x60

HookgateResponsesSlow:
  minute: 13
  labels: { job: a }
  firing:
    hookgate_deliveries_total{job="a"}: 0+1000x60
    hookgate_slow_answers_total{job="a"}: 0+11x60
  quiet:
    hookgate_deliveries_total{job="a"}: 0+1000x60
    hookgate_slow_answers_total{job="a"}: 0+9x60

HookgateSourcesUnavailable:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_sources_unavailable{job="a"}: 1+0x60
  quiet:
    hookgate_sources_unavailable{job="a"}: 0+0x60

HookgateSourceSilent:
  minute: 4
  labels: { job: a, tenant: t, source: s }
  firing:
    hookgate_source_silent{job="a",instance="b",tenant="t",source="s"}: 1+0x60
    hookgate_source_silent{job="a",instance="c",tenant="t",source="s"}: 1+0x60
    hookgate_source_silent{job="a",instance="b",tenant="t",source="other"}: 0+0x60
  quiet:
    hookgate_source_silent{job="a",instance="b",tenant="t",source="s"}: 1+0x60
    hookgate_source_silent{job="a",instance="c",tenant="t",source="s"}: 0+0x60

HookgateRecoveryFailing:
  minute: 18
  labels: { job: a, tenant: t, source: s }
  firing:
    hookgate_recovery_failing{job="a",instance="b",tenant="t",source="s"}: 1+0x60
    hookgate_recovery_failing{job="a",instance="c",tenant="t",source="s"}: 1+0x60
    hookgate_recovery_failing{job="a",instance="b",tenant="t",source="other"}: 0+0x60
  quiet:
    hookgate_recovery_failing{job="a",instance="b",tenant="t",source="s"}: 1+0x60
    hookgate_recovery_failing{job="a",instance="c",tenant="t",source="s"}: 0+0x60
    hookgate_recovery_failing{job="a",instance="b",tenant="t",source="brief"}: 0+0x9 1+0x50

HookgateWebhookLacksTypes:
  minute: 33
  labels: { job: a, tenant: t, source: s }
  firing:
    hookgate_webhook_missing_types{job="a",instance="b",tenant="t",source="s"}: 2+0x60
    hookgate_webhook_missing_types{job="a",instance="b",tenant="t",source="other"}: 0+0x60
  quiet:
    hookgate_webhook_missing_types{job="a",instance="b",tenant="t",source="s"}: 0+0x60
    hookgate_webhook_missing_types{job="a",instance="b",tenant="t",source="brief"}: 0+0x9 1+0x50

HookgateClaimsUnsettled:
  minute: 13
  labels: { job: a }
  firing:
    hookgate_unsettled_total{job="a"}: 0+1x60
  quiet:
    hookgate_unsettled_total{job="a"}: 0 0 1+0x60

HookgateBackpressure:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_pressure{job="a"}: 1+0x60
  quiet:
    hookgate_pressure{job="a"}: 0+0x60

HookgateQueueOld:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_oldest_message_seconds{job="a"}: 901+0x60
  quiet:
    hookgate_oldest_message_seconds{job="a"}: 900+0x60

HookgateDeadLetters:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_dead_letters{job="a"}: 1+0x60
  quiet:
    hookgate_dead_letters{job="a"}: 0+0x60

HookgateDiskFull:
  minute: 4
  labels: { job: a, instance: b }
  firing:
    hookgate_disk_full{job="a",instance="b"}: 1+0x60
  quiet:
    hookgate_disk_full{job="a",instance="b"}: 0+0x60

HookgateStorageMaintenanceFailing:
  minute: 15
  labels: { job: a, instance: b }
  firing:
    hookgate_storage_maintenance_failures_total{job="a",instance="b"}: 0+12x60
  quiet:
    hookgate_storage_maintenance_failures_total{job="a",instance="b"}: 3+0x60

HookgateSpillOld:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_spill_oldest_seconds{job="a"}: 301+0x60
  quiet:
    hookgate_spill_oldest_seconds{job="a"}: 300+0x60

HookgateSpillRejected:
  minute: 3
  labels: { job: a }
  firing:
    hookgate_spill_rejected_total{job="a"}: 0+1x60
  quiet:
    hookgate_spill_rejected_total{job="a"}: 7+0x60

HookgateSpillDamaged:
  minute: 3
  labels: { job: a }
  firing:
    hookgate_spill_damaged{job="a"}: 1+0x60
  quiet:
    hookgate_spill_damaged{job="a"}: 0+0x60

HookgateDeliverySlow:
  minute: 18
  labels: { job: a }
  firing:
    hookgate_worker_delivery_seconds_bucket{job="a",le="60.0"}: 0+94x60
    hookgate_worker_delivery_seconds_bucket{job="a",le="300.0"}: 0+100x60
    hookgate_worker_delivery_seconds_bucket{job="a",le="+Inf"}: 0+100x60
  quiet:
    hookgate_worker_delivery_seconds_bucket{job="a",le="60.0"}: 0+96x60
    hookgate_worker_delivery_seconds_bucket{job="a",le="300.0"}: 0+100x60
    hookgate_worker_delivery_seconds_bucket{job="a",le="+Inf"}: 0+100x60

HookgateBacklogOld:
  minute: 8
  labels: { job: a, destination: shop }
  firing:
    hookgate_worker_backlog_oldest_seconds{job="a",destination="shop"}: 301+0x60
  quiet:
    hookgate_worker_backlog_oldest_seconds{job="a",destination="shop"}: 300+0x60

HookgateCircuitOpen:
  minute: 8
  labels: { job: a, destination: shop }
  firing:
    hookgate_worker_circuit_open{job="a",destination="shop"}: 1+0x60
    hookgate_worker_destination_paused{job="a",destination="shop"}: 0+0x60
  quiet:
    hookgate_worker_circuit_open{job="a",destination="shop"}: 1+0x60
    hookgate_worker_destination_paused{job="a",destination="shop"}: 1+0x60

HookgateTenantBacklogs:
  minute: 8
  labels: { job: a }
  firing:
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t1/app"}: 301+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t2/app"}: 301+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t3/app"}: 301+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t4/app"}: 301+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t5/app"}: 301+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t6/app"}: 301+0x60
  quiet:
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t1/app"}: 301+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t2/app"}: 301+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t3/app"}: 301+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t4/app"}: 301+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t5/app"}: 301+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="c",destination="t5/app"}: 301+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="t6/app"}: 300+0x60
    hookgate_worker_backlog_oldest_seconds{job="a",instance="b",destination="shop"}: 301+0x60

HookgateKeysParked:
  - minute: 4
    labels: { job: a }
    firing:
      hookgate_worker_parked_keys{job="a"}: 1+0x60
      hookgate_worker_operator_parked_keys{job="a"}: 1+0x60
    quiet:
      hookgate_worker_parked_keys{job="a"}: 1+0x60
      hookgate_worker_operator_parked_keys{job="a"}: 0+0x60
  # A worker of an earlier release.
  - minute: 4
    labels: { job: a }
    firing:
      hookgate_worker_parked_keys{job="a"}: 1+0x60
    quiet:
      hookgate_worker_parked_keys{job="a"}: 0+0x60

HookgateParkingStoreFailing:
  minute: 13
  labels: { job: a }
  firing:
    hookgate_worker_parking_failures_total{job="a"}: 0+1x60
  quiet:
    hookgate_worker_parking_failures_total{job="a"}: 0 0 1+0x60

HookgateReceiveFailing:
  minute: 13
  labels: { job: a }
  firing:
    hookgate_worker_pull_failures_total{job="a"}: 0+1x60
  quiet:
    hookgate_worker_pull_failures_total{job="a"}: 0 0 1+0x60

HookgateOutboxOld:
  minute: 8
  labels: { job: a, destination: shop }
  firing:
    hookgate_worker_outbox_oldest_seconds{job="a",destination="shop"}: 301+0x60
  quiet:
    hookgate_worker_outbox_oldest_seconds{job="a",destination="shop"}: 300+0x60
