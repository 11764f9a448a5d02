{{- $name := include "hookgate.name" . }}
{{- $gateways := dict "root" . "role" "gateway" -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "hookgate.metadata" (merge (dict "name" $name) $gateways) | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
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
