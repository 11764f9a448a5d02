{{- range $role := list "gateway" "worker" }}
{{- $values := get $.Values $role }}
{{- $context := dict "root" $ "role" $role "values" $values "configMap" (include "hookgate.configName" $) }}
{{- $isGateway := eq $role "gateway" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "hookgate.metadata" $context | nindent 2 }}
  {{- with $values.serviceAccountAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "hookgate.metadata" $context | nindent 2 }}
spec:
  {{- if not $values.autoscaling.enabled }}
  replicas: {{ int $values.replicas }}
  {{- end }}
  selector:
    matchLabels: {{- include "hookgate.selector" $context | nindent 6 }}
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  template:
    metadata:
      {{- include "hookgate.podMetadata" $context | nindent 6 }}
    spec:
      {{- include "hookgate.pod" $context | nindent 6 }}
      {{- /* After draining, a gateway needs up to 62 s to finish deliveries, and a worker 10 s to release messages. */}}
      terminationGracePeriodSeconds: {{ add $values.drainSeconds ($isGateway | ternary 70 15) }}
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "hookgate.selector" $context | nindent 14 }}
        {{- end }}
      containers:
        - {{ include "hookgate.container" $context | indent 10 | trim }}
          args: [--log-format, json, serve, --role, {{ $role }}, --config, /config/hookgate.toml]
          ports:
            - { name: admin, containerPort: 8081 }
            {{- if $isGateway }}
            - { name: webhooks, containerPort: 8080 }
            {{- if $.Values.config.api }}
            - { name: api, containerPort: 8082 }
            {{- end }}
            {{- end }}
          # Allows five minutes for compiling plugins.
          startupProbe:
            httpGet: { path: /healthz, port: admin }
            periodSeconds: 2
            failureThreshold: 150
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 5
            timeoutSeconds: 3
            {{- if and $isGateway (eq ($.Values.service.externalTrafficPolicy | toString) "Local") }}
            {{- /*
            /readyz fails while a gateway drains. Its node drops connections as soon as the probe has failed, although
            the load balancer may still send them, so the probe must outlast the drain.
            */}}
            failureThreshold: {{ add 2 (div $values.drainSeconds 5) }}
            {{- else }}
            failureThreshold: 2
            {{- end }}
          # Not /readyz, because a restart would not fix a backend's outage.
          livenessProbe:
            httpGet: { path: /healthz, port: admin }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "hookgate.metadata" $context | nindent 2 }}
spec:
  maxUnavailable: {{ toJson $values.maxUnavailable }}
  selector:
    matchLabels: {{- include "hookgate.selector" $context | nindent 6 }}
{{- with $values.autoscaling }}
{{- if .enabled }}
{{- if gt (int .minReplicas) (int .maxReplicas) }}
{{- fail (printf "%s.autoscaling.minReplicas must not exceed maxReplicas" $role) }}
{{- end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "hookgate.metadata" $context | nindent 2 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: {{ include "hookgate.roleName" $context }} }
  minReplicas: {{ int .minReplicas }}
  maxReplicas: {{ int .maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: Utilization, averageUtilization: {{ int .cpuPercent }} }
{{- end }}
{{- end }}
{{- end }}
