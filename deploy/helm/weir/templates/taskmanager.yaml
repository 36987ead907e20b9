{{- define "weir.taskmanagerStatefulSet" }}
{{- $values := .Values.taskmanager }}
{{- $name := include "weir.taskmanagerName" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "weir.labels" . | nindent 4 }}
    app.kubernetes.io/component: {{ include "weir.componentPrefix" . }}taskmanager
spec:
  replicas: {{ int $values.replicas }}
  # For the pods' DNS names: task managers reach each other by them, and certificates can carry them. Their data are scratch.
  serviceName: {{ $name }}-headless
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "weir.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ include "weir.componentPrefix" . }}taskmanager
  template:
    {{- include "weir.taskmanagerPod" (dict "root" . "component" "taskmanager") | nindent 4 }}
{{- end }}

{{- include "weir.taskmanagerStatefulSet" . }}
