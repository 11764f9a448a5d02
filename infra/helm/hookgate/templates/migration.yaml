{{- /*
Helm runs these hooks before it creates or updates the release's other objects. The job therefore has its own
ServiceAccount, Role and ConfigMap, whose lower weight creates them first. A failed job is kept for its log.
*/}}
{{- define "hookgate.hook" -}}
helm.sh/hook: pre-install,pre-upgrade
helm.sh/hook-weight: {{ quote . }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{- /* A container that runs files/workers.sh. Takes the script's argument in `step`. */}}
{{- define "hookgate.workersStep" -}}
{{- $workers := dict "root" .root "role" "worker" -}}
{{- $values := .root.Values.worker -}}
name: {{ .step }}-workers
image: {{ .values.kubectlImage | default "docker.io/alpine/kubectl:1.34.2@sha256:96a7d245a74d461925a56e3024d2f027c2a7a822b3e9e0117ec558db42de9c35" | quote }}
command: [sh, /config/workers.sh, {{ .step }}]
env:
  - { name: DEPLOYMENT, value: {{ include "hookgate.roleName" $workers }} }
  - { name: SELECTOR, value: {{ include "hookgate.selector" $workers | replace ": " "=" | replace "\"" "" | replace "\n" "," | quote }} }
  - { name: NEW_IMAGE, value: {{ include "hookgate.image" .root }} }
  - { name: REPLICAS, value: {{ $values.autoscaling.enabled | ternary $values.autoscaling.minReplicas $values.replicas | int | quote }} }
  - { name: STOP_SECONDS, value: {{ add $values.drainSeconds 75 | quote }} }
  - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
resources:
  requests: { cpu: 50m, memory: 64Mi }
  limits: { memory: 256Mi }
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
volumeMounts:
  - { name: config, mountPath: /config, readOnly: true }
  - { name: kubernetes, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true }
{{- end }}

{{- if .Values.migration.enabled }}
{{- $workers := include "hookgate.roleName" (dict "root" . "role" "worker") }}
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
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "hookgate.metadata" $context | nindent 2 }}
  annotations: {{- include "hookgate.hook" -2 | nindent 4 }}
rules:
  - { apiGroups: [apps], resources: [deployments], resourceNames: [{{ $workers }}], verbs: [get, list, watch, delete] }
  - { apiGroups: [apps], resources: [deployments/scale], resourceNames: [{{ $workers }}], verbs: [patch] }
  - { apiGroups: [""], resources: [pods], verbs: [get, list] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "hookgate.metadata" $context | nindent 2 }}
  annotations: {{- include "hookgate.hook" -1 | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "hookgate.roleName" $context }} }
subjects:
  - { kind: ServiceAccount, name: {{ include "hookgate.roleName" $context }}, namespace: {{ quote .Release.Namespace }} }
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "hookgate.metadata" $context | nindent 2 }}
  annotations: {{- include "hookgate.hook" -1 | nindent 4 }}
data:
  {{- include "hookgate.config" . | nindent 2 }}
  workers.sh: {{ .Files.Get "files/workers.sh" | quote }}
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
        # Only the containers with kubectl get the ServiceAccount's token.
        - name: kubernetes
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt }
              - downwardAPI: { items: [{ path: namespace, fieldRef: { fieldPath: metadata.namespace } }] }
      restartPolicy: Never
      initContainers:
        # If the new image cannot be pulled or started, the workers are not stopped.
        - {{ include "hookgate.container" (merge (dict "role" "pull") $context) | indent 10 | trim }}
          args: [--version]
        - {{ include "hookgate.workersStep" (merge (dict "step" "stop") $context) | indent 10 | trim }}
      containers:
        - {{ include "hookgate.container" $context | indent 10 | trim }}
          args: [migrate, --config, /config/hookgate.toml]
        - {{ include "hookgate.workersStep" (merge (dict "step" "finish") $context) | indent 10 | trim }}
{{- end }}
