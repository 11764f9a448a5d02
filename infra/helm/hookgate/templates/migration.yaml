{{- /*
Helm runs these hooks before it creates or updates the release's other objects. The job therefore has its own
ServiceAccount and ConfigMap, whose lower weight creates them first. A failed job is kept for its log.
*/}}
{{- define "hookgate.hook" -}}
helm.sh/hook: pre-install,pre-upgrade
helm.sh/hook-weight: {{ quote . }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{- if .Values.migration.enabled }}
{{- $values := merge (pick .Values.worker "secrets" "resources" "nodeSelector" "tolerations") .Values.migration }}
{{- $context := dict "root" . "role" "migrate" "values" $values }}
{{- $_ := set $context "configMap" (include "hookgate.roleName" $context) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "hookgate.metadata" $context | nindent 2 }}
  annotations:
    {{- include "hookgate.hook" -1 | nindent 4 }}
    {{- with $values.serviceAccountAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "hookgate.metadata" $context | nindent 2 }}
  annotations: {{- include "hookgate.hook" -1 | nindent 4 }}
data:
  {{- include "hookgate.config" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "hookgate.metadata" $context | nindent 2 }}
  annotations: {{- include "hookgate.hook" 0 | nindent 4 }}
spec:
  backoffLimit: 3
  template:
    metadata:
      {{- include "hookgate.podMetadata" $context | nindent 6 }}
    spec:
      {{- include "hookgate.pod" $context | nindent 6 }}
      restartPolicy: Never
      containers:
        - {{ include "hookgate.container" $context | indent 10 | trim }}
          args: [migrate, --config, /config/hookgate.toml]
{{- end }}
