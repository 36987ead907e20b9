{{- if (.Values.metrics.prometheusRule).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "weir.fullname" . }}
  labels:
    {{- with .Values.metrics.prometheusRule.labels }}{{- toYaml . | nindent 4 }}{{- end }}
    {{- include "weir.labels" . | nindent 4 }}
spec: {{- .Files.Get "files/weir.rules.yaml" | nindent 2 }}
{{- end }}
{{- if (.Values.metrics.dashboards).enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "weir.fullname" . }}-dashboards
  labels:
    {{- with .Values.metrics.dashboards.labels }}{{- toYaml . | nindent 4 }}{{- end }}
    {{- include "weir.labels" . | nindent 4 }}
  {{- with .Values.metrics.dashboards.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  {{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
  {{- /* The sidecar writes the keys of all ConfigMaps to one directory. */}}
  weir-{{ base $path }}: {{ $.Files.Get $path | quote }}
  {{- end }}
{{- end }}
