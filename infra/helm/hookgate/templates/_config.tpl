{{/* The data of a ConfigMap with hookgate.toml: the value `config`, and the keys that depend on the manifests. */}}
{{- define "hookgate.config" -}}
  {{- $chart := dict
    "server" (dict "listen" "0.0.0.0:8080" "drain_delay" (printf "%ds" (int .Values.gateway.drainSeconds)))
    "admin" (dict "listen" "0.0.0.0:8081")
    "worker" (dict "drain" (printf "%ds" (int .Values.worker.drainSeconds)))
    "plugins" (dict "directory" "/plugins")
  -}}
  {{- if .Values.config.api -}}
    {{- $_ := set $chart "api" (dict "listen" "0.0.0.0:8082" "path" "/control/snapshots") -}}
  {{- end -}}
  {{- if eq .Values.backend "postgres" -}}
    {{- $_ := set $chart "store" (dict "kind" "postgres" "database" "main") -}}
    {{- $_ := set $chart "queue" (dict "kind" "postgres" "database" "main") -}}
    {{- $_ := set $chart "parking" (dict "database" "main") -}}
    {{- $_ := set $chart "databases" (dict "main" (dict "url" "file:/secrets/DATABASE_URL")) -}}
  {{- else -}}
    {{- $_ := set $chart "queue" (dict "kind" "sqs") -}}
  {{- end -}}
  {{- $toml := include "hookgate.toml" (mergeOverwrite $chart (deepCopy .Values.config)) -}}
  {{- /* Quoted, because a block scalar cannot hold every character. */ -}}
hookgate.toml: {{ printf "%s\n" $toml | quote }}
{{- end -}}

{{/* The name of that ConfigMap. A new name restarts the pods, which new listeners, stores and limits require. */}}
{{- define "hookgate.configName" -}}
{{ include "hookgate.name" . }}-{{ include "hookgate.config" . | sha256sum | trunc 12 }}
{{- end -}}
