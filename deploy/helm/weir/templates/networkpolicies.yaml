{{- if (.Values.networkPolicy).enabled }}
{{- $values := .Values.networkPolicy }}
{{- $fullname := include "weir.fullname" . }}
{{- $release := include "weir.selector" . | fromYaml | toJson }}
{{- /* A rule with an empty `from` admits everyone, so such rules are left out. */}}
# Closes all pods of the release. The other policies add to it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $fullname }}
  labels: {{- include "weir.labels" . | nindent 4 }}
spec:
  podSelector: {matchLabels: {{ $release }}}
  policyTypes: [Ingress]
  {{- with $values.metricsFrom }}
  ingress:
    - from: {{ toJson . }}
      ports: [{port: {{ int $.Values.metrics.port }}}]
  {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $fullname }}-jobmanager
  labels: {{- include "weir.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "weir.selector" . | nindent 6 }}
      app.kubernetes.io/component: jobmanager
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {matchLabels: {{ $release }}}
        {{- with $values.clientsFrom }}{{- toYaml . | nindent 8 }}{{- end }}
      ports: [{port: {{ int .Values.jobmanager.port }}}]
    {{- if and (.Values.gateway).expose $values.gatewayFrom }}
    - from: {{ toJson $values.gatewayFrom }}
      ports: [{port: {{ int .Values.gateway.port }}}]
    {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $fullname }}-taskmanager
  labels: {{- include "weir.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ $release }}
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [taskmanager, provisioned]}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{ $release }}
            matchExpressions:
              - {key: app.kubernetes.io/component, operator: In, values: [jobmanager, taskmanager, provisioned]}
      ports: [{port: {{ int .Values.taskmanager.port }}}]
{{- end }}
