{{- /*
Each configuration has its own ConfigMap, so that old pods keep their file if a rollout fails. Helm deletes whatever a
release no longer contains, so the release also contains the ConfigMaps of the ReplicaSets that still have pods.
*/}}
{{- $current := include "hookgate.configName" . }}
{{- $configMaps := dict $current (include "hookgate.config" .) }}
{{- range (lookup "apps/v1" "ReplicaSet" .Release.Namespace "").items }}
  {{- $labels := .metadata.labels | default dict }}
  {{- $isHookgate := eq (get $labels "app.kubernetes.io/name") "hookgate" }}
  {{- if and $isHookgate (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) .spec.replicas }}
    {{- range .spec.template.spec.volumes }}
      {{- if and (eq .name "config") (not (hasKey $configMaps .configMap.name)) }}
        {{- with lookup "v1" "ConfigMap" $.Release.Namespace .configMap.name }}
          {{- $_ := set $configMaps .metadata.name (printf "hookgate.toml: %q" (get .data "hookgate.toml")) }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $name, $data := $configMaps }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "hookgate.metadata" (dict "root" $ "role" "config" "name" $name) | nindent 2 }}
  annotations:
    {{- /* Argo CD renders without `lookup`. This makes it delete an old ConfigMap only after a successful rollout. */}}
    argocd.argoproj.io/sync-options: PruneLast=true
data:
  {{- $data | nindent 2 }}
{{- end }}
