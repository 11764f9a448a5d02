{{/*
Writes values as TOML. Helm's `toToml` is not usable, because it writes the integer 5 of a values file as 5.0.
*/}}

{{- define "hookgate.toml" -}}
  {{- $text := include "hookgate.toml.table" (dict "path" list "table" .) -}}
  {{- /* JSON leaves the control characters U+007F to U+009F unescaped, but TOML or YAML would reject or change them. */ -}}
  {{- range untilStep 127 160 1 -}}
    {{- $text = replace (printf "%c" .) (printf "\\u%04x" .) $text -}}
  {{- end -}}
  {{- /* Helm deletes this phrase from its output. */ -}}
  {{- replace "<no value>" "\\u003cno value>" $text -}}
{{- end -}}

{{/* Writes the map `.table`, whose keys from the root are `.path`. Its subtables follow as sections. Nulls are omitted. */}}
{{- define "hookgate.toml.table" -}}
  {{- $lines := list -}}
  {{- $sections := list -}}
  {{- range $key, $value := .table -}}
    {{- $name := include "hookgate.toml.key" $key -}}
    {{- if kindIs "map" $value -}}
      {{- $sections = append $sections (include "hookgate.toml.table" (dict "path" (append $.path $name) "table" $value)) -}}
    {{- else if not (kindIs "invalid" $value) -}}
      {{- $lines = append $lines (printf "%s = %s" $name (include "hookgate.toml.value" $value)) -}}
    {{- end -}}
  {{- end -}}
  {{- if and .path (or $lines (not $sections)) -}}
    {{- $lines = prepend $lines (printf "[%s]" (join "." .path)) -}}
  {{- end -}}
  {{- prepend $sections (join "\n" $lines) | compact | join "\n\n" -}}
{{- end -}}

{{- define "hookgate.toml.key" -}}
  {{- regexMatch "^[A-Za-z0-9_-]+$" . | ternary . (include "hookgate.toml.value" .) -}}
{{- end -}}

{{/* Writes a value on one line. */}}
{{- define "hookgate.toml.value" -}}
  {{- $items := list -}}
  {{- if kindIs "map" . -}}
    {{- range $key, $value := . -}}
      {{- if not (kindIs "invalid" $value) -}}
        {{- $items = append $items (printf "%s = %s" (include "hookgate.toml.key" $key) (include "hookgate.toml.value" $value)) -}}
      {{- end -}}
    {{- end -}}
    {{- printf "{ %s }" (join ", " $items) -}}
  {{- else if kindIs "slice" . -}}
    {{- range . -}}
      {{- $items = append $items (include "hookgate.toml.value" .) -}}
    {{- end -}}
    {{- printf "[%s]" (join ", " $items) -}}
  {{- else -}}
    {{- /* JSON and TOML write strings, numbers and booleans alike. */ -}}
    {{- toRawJson . -}}
  {{- end -}}
{{- end -}}
