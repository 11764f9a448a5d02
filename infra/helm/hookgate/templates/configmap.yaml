apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "hookgate.metadata" (dict "root" . "role" "config" "name" (include "hookgate.name" .)) | nindent 2 }}
data:
  {{- include "hookgate.config" . | nindent 2 }}
