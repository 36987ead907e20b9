{{- if .Values.profiles }}
{{- include "weir.checkProfiles" . }}
{{- include "weir.checkProfileCredentials" . }}
{{- end }}
{{- range $key, $profile := .Values.profiles }}
{{- $arguments := dict "root" $ "name" $key "profile" $profile }}
{{- $config := include "weir.profileConfig" $arguments }}
{{- /* The profile's scope stands in for $, so that the shared templates see no other credentials. */}}
{{- with dict "Chart" $.Chart "Release" $.Release "Values" (include "weir.profileValues" $arguments | fromYaml) "Profile" (dict "name" $key "config" $config) }}
{{- $name := include "weir.taskmanagerName" . }}
{{- $selector := include "weir.selector" . | fromYaml | toJson }}
{{- if dig "serviceAccount" "create" true $profile }}
{{- $annotations := deepCopy (default dict ($profile.serviceAccount).annotations) }}
{{- with ($profile.serviceAccount).roleArn }}{{- $_ := set $annotations "eks.amazonaws.com/role-arn" . }}{{- end }}
{{ include "weir.account" (dict "root" . "name" .Values.serviceAccount.name "annotations" $annotations) }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "weir.labels" . | nindent 4 }}
data:
  weir.yaml: |
    {{- $config | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  labels: {{- include "weir.labels" . | nindent 4 }}
    weir-metrics: "true"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $selector }}
  ports:
    - {name: grpc, port: {{ int .Values.taskmanager.port }}, targetPort: grpc, appProtocol: grpc}
    - {name: metrics, port: {{ int .Values.metrics.port }}, targetPort: metrics}
---
{{- include "weir.taskmanagerStatefulSet" . }}
{{- if .Values.provisioner.enabled }}
---
{{ include "weir.podTemplate" . }}
{{- end }}
{{- include "weir.taskmanagerBudgets" . }}
{{- if ($.Values.networkPolicy).enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "weir.labels" . | nindent 4 }}
spec:
  podSelector: {matchLabels: {{ $selector }}}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {matchLabels: {{ $selector }}}
        - podSelector:
            matchLabels: {{- include "weir.selector" $ | nindent 14 }}
              app.kubernetes.io/component: jobmanager
      ports: [{port: {{ int .Values.taskmanager.port }}}]
{{- end }}
{{- end }}
{{- end }}
