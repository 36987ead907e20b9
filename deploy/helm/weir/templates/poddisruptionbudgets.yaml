{{- $fullname := include "weir.fullname" . }}
{{- if and .Values.jobmanager.podDisruptionBudget.enabled (gt (int .Values.jobmanager.replicas) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $fullname }}-jobmanager
  labels: {{- include "weir.labels" . | nindent 4 }}
    app.kubernetes.io/component: jobmanager
spec:
  minAvailable: {{ add1 (div (int .Values.jobmanager.replicas) 2) }}
  selector:
    matchLabels: {{- include "weir.selector" . | nindent 6 }}
      app.kubernetes.io/component: jobmanager
{{- end }}
{{- include "weir.taskmanagerBudgets" . }}

{{- define "weir.taskmanagerBudgets" }}
{{- if .Values.taskmanager.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "weir.taskmanagerName" . }}
  labels: {{- include "weir.labels" . | nindent 4 }}
    app.kubernetes.io/component: {{ include "weir.componentPrefix" . }}taskmanager
spec:
  maxUnavailable: {{ .Values.taskmanager.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{- include "weir.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ include "weir.componentPrefix" . }}taskmanager
{{- end }}
{{- if and (.Values.provisioner).enabled .Values.taskmanager.podDisruptionBudget.enabled }}
{{- $minimum := int (default (sub (int .Values.provisioner.minTaskManagers) 1) (.Values.provisioner.podDisruptionBudget).minAvailable) }}
{{- /* Once profiles exist, the pods without one dwindle, and a minimum would block drains. */}}
{{- if and (gt $minimum 0) (or .Profile (not .Values.profiles)) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "weir.provisionedName" . }}
  labels: {{- include "weir.labels" . | nindent 4 }}
    app.kubernetes.io/component: {{ include "weir.componentPrefix" . }}provisioned
spec:
  # Their owner has no replica count, so maxUnavailable or a percentage would block every eviction.
  minAvailable: {{ $minimum }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "weir.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ include "weir.componentPrefix" . }}provisioned
{{- end }}
{{- end }}
{{- end }}
