{{- define "weir.provisionerRules" -}}
- apiGroups: [""]
  resources: [pods]
  verbs: [list, create, delete]
- apiGroups: [""]
  resources: [podtemplates]
  resourceNames: [{{ include "weir.fullname" . }}-provisioned{{ range include "weir.profilesConfig" . | fromYaml }}, {{ .pod_template }}{{ end }}]
  verbs: [get]
{{- end -}}

{{- define "weir.podTemplate" -}}
# The leader creates task managers from this template. It owns them, so they are deleted with it.
apiVersion: v1
kind: PodTemplate
metadata:
  name: {{ include "weir.provisionedName" . }}
  labels: {{- include "weir.labels" . | nindent 4 }}
    app.kubernetes.io/component: {{ include "weir.componentPrefix" . }}provisioned
template:
  {{- include "weir.taskmanagerPod" (dict "root" . "component" "provisioned") | nindent 2 }}
{{- end -}}

{{- if (.Values.provisioner).enabled }}
{{- $fullname := include "weir.fullname" . }}
{{- $account := include "weir.provisionerAccount" . }}
{{ include "weir.podTemplate" . }}
{{- with .Values.provisioner.serviceAccount }}
{{- if .create }}
{{- $annotations := merge dict (default dict .annotations) (default dict $.Values.serviceAccount.annotations) }}
{{ include "weir.account" (dict "root" $ "name" $account "annotations" $annotations) }}
{{- end }}
{{- end }}
{{ include "weir.role" (dict "root" . "name" (printf "%s-provisioner" $fullname) "namespace" .Release.Namespace "account" $account "rules" (include "weir.provisionerRules" .)) }}
{{- end }}
