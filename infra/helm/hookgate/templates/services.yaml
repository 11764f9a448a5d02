{{- $name := include "hookgate.name" . }}
{{- $gateways := dict "root" . "role" "gateway" }}
{{- $policy := .Values.service.externalTrafficPolicy }}
{{- $isExternal := ne .Values.service.type "ClusterIP" }}
{{- if and $policy (not $isExternal) }}
  {{- fail "service.externalTrafficPolicy needs the service.type LoadBalancer or NodePort" }}
{{- end }}
{{- /* Neither policy is a safe default for an allowlist. The sources of the API can get one at any time. */}}
{{- $mayHaveAllowlist := .Values.config.api }}
{{- range .Values.config.tenants }}
  {{- range .sources }}
    {{- $mayHaveAllowlist = or $mayHaveAllowlist .allow_from }}
  {{- end }}
{{- end }}
{{- if and $isExternal $mayHaveAllowlist (not $policy) }}
  {{- fail (print
    "service.externalTrafficPolicy is required, because `allow_from` in `config` or in the API needs the senders' addresses\n"
    "hint: set it to Local, which keeps them, or to Cluster if a trusted proxy reports them or no source has `allow_from`"
  ) }}
{{- end -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "hookgate.metadata" (merge (dict "name" $name) $gateways) | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with $policy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  selector: {{- include "hookgate.selector" $gateways | nindent 4 }}
  ports:
    - { name: webhooks, port: {{ int .Values.service.port }}, targetPort: webhooks }
{{- if .Values.config.api }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "hookgate.metadata" (merge (dict "name" (printf "%s-api" $name)) $gateways) | nindent 2 }}
spec:
  type: ClusterIP
  selector: {{- include "hookgate.selector" $gateways | nindent 4 }}
  ports:
    - { name: api, port: 8082, targetPort: api }
{{- end }}
