{{- /* Templates rather than crds/, so that `helm upgrade` updates them and a release without the operator needs no cluster-wide permission. */ -}}
{{- if and (.Values.operator).enabled (.Values.operator).installCRDs }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $definition := $.Files.Get $path | fromYaml }}
{{- /* Deleting a definition would delete every resource of its kind. */}}
{{- $_ := set $definition.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- $_ := set $definition.metadata "labels" (include "weir.labels" $ | fromYaml) }}
---
{{ toYaml $definition }}
{{- end }}
{{- end }}
