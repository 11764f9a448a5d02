{{/*
The parts that gateways, workers and the migration job share. Each template takes a dictionary with the chart's context
in `root`, the name of the component in `role`, and the component's values in `values`.
*/}}

{{/* Takes only the chart's context. Leaves room for a suffix of 8 characters in a name of 63. */}}
{{- define "hookgate.name" -}}
{{ contains "hookgate" .Release.Name | ternary .Release.Name (printf "%s-hookgate" .Release.Name) | trunc 55 | trimSuffix "-" }}
{{- end -}}

{{/* Takes only the chart's context. */}}
{{- define "hookgate.image" -}}
{{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
{{- end -}}

{{- define "hookgate.roleName" -}}
{{ include "hookgate.name" .root }}-{{ .role }}
{{- end -}}

{{- define "hookgate.selector" -}}
app.kubernetes.io/name: hookgate
app.kubernetes.io/instance: {{ quote .root.Release.Name }}
app.kubernetes.io/component: {{ .role }}
{{- end -}}

{{/* The name is `name` if the dictionary has that key. */}}
{{- define "hookgate.metadata" -}}
name: {{ .name | default (include "hookgate.roleName" .) }}
namespace: {{ quote .root.Release.Namespace }}
labels:
  {{- include "hookgate.selector" . | nindent 2 }}
  app.kubernetes.io/managed-by: {{ .root.Release.Service }}
{{- end -}}

{{- define "hookgate.podMetadata" -}}
labels: {{- merge (include "hookgate.selector" . | fromYaml) .values.podLabels | toYaml | nindent 2 }}
{{- with .values.podAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* Also takes the name of the ConfigMap in `configMap`. Ends with `volumes`, so that the caller can add some. */}}
{{- define "hookgate.pod" -}}
serviceAccountName: {{ include "hookgate.roleName" . }}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: { type: RuntimeDefault }
{{- with .root.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
volumes:
  - name: admin-token
    emptyDir: {}
  - name: config
    configMap: { name: {{ .configMap }} }
  - name: secrets
    projected:
      # 0440 in octal, which YAML parsers do not read alike.
      defaultMode: 288
      sources:
        {{- range concat .root.Values.secrets .values.secrets }}
        - secret: {{ toJson . }}
        {{- end }}
  {{- with .root.Values.pluginVolume }}
  - name: plugins
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if .root.Values.config.api }}
  - name: control
    emptyDir: {}
  {{- end }}
{{- end -}}

{{- define "hookgate.container" -}}
name: {{ .role }}
image: {{ include "hookgate.image" .root }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
{{- with .root.Values.env }}
env: {{- toYaml . | nindent 2 }}
{{- end }}
resources: {{- toYaml .values.resources | nindent 2 }}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
volumeMounts:
  - { name: admin-token, mountPath: /run/hookgate }
  - { name: config, mountPath: /config, readOnly: true }
  - { name: secrets, mountPath: /secrets, readOnly: true }
  {{- if .root.Values.pluginVolume }}
  - { name: plugins, mountPath: /plugins, readOnly: true }
  {{- end }}
  {{- if .root.Values.config.api }}
  - { name: control, mountPath: /control }
  {{- end }}
{{- end -}}
