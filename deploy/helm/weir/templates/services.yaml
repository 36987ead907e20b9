{{- $fullname := include "weir.fullname" . }}
{{- $components := list "jobmanager" "taskmanager" }}
{{- if (.Values.provisioner).enabled }}{{- $components = append $components "provisioned" }}{{- end }}
{{- range $component := $components }}
{{- $port := int (ternary $.Values.jobmanager $.Values.taskmanager (eq $component "jobmanager")).port }}
# DNS names of the single pods, also of those that are not ready: members of Raft find each other before any is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-{{ $component }}-headless
  labels: {{- include "weir.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $component }}
    weir-metrics: "true"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "weir.selector" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $component }}
  ports:
    - {name: grpc, port: {{ $port }}, targetPort: grpc, appProtocol: grpc}
    - {name: metrics, port: {{ int $.Values.metrics.port }}, targetPort: metrics}
---
{{- end }}
# For clients. Followers forward calls to the leader.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-jobmanager
  labels: {{- include "weir.labels" . | nindent 4 }}
    app.kubernetes.io/component: jobmanager
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "weir.selector" . | nindent 4 }}
    app.kubernetes.io/component: jobmanager
  ports:
    - {name: grpc, port: {{ int .Values.service.port }}, targetPort: grpc, appProtocol: grpc}
