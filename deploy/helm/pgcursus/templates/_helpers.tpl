{{- /* At most 51 characters, which leaves room for the suffixes of pods and Services. */}}
{{- define "pgcursus.name" -}}
{{ .Release.Name | trunc 42 | trimSuffix "-" }}-pgcursus
{{- end }}

{{- define "pgcursus.commonLabels" -}}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "pgcursus.selector" -}}
app.kubernetes.io/name: pgcursus
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: broker
{{- end }}

{{- define "pgcursus.labels" -}}
{{ include "pgcursus.selector" . }}
{{ include "pgcursus.commonLabels" . }}
{{- end }}

{{- define "pgcursus.jobLabels" -}}
app.kubernetes.io/name: pgcursus
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: config-check
{{ include "pgcursus.commonLabels" . }}
{{- end }}

{{- define "pgcursus.workloadKind" -}}
{{ ternary "StatefulSet" "Deployment" .Values.perBrokerAddresses }}
{{- end }}

{{- /*
The workload's field `replicas`, or nothing. With `auto`, Helm must not own the field. But Kubernetes resets it to 1 if
its only owner drops it, so the current number is repeated until a scaler owns it. Without server-side apply (Helm 3),
dropping the field always resets it.
*/}}
{{- define "pgcursus.replicas" -}}
{{- if ne (toString .Values.replicas) "auto" }}
{{- int .Values.replicas }}
{{- else }}
{{- with lookup "apps/v1" (include "pgcursus.workloadKind" .) .Release.Namespace (include "pgcursus.name" .) }}
{{- $isScaled := false }}
{{- $isApplied := false }}
{{- range .metadata.managedFields }}
{{- $isScaled = or $isScaled (eq (get . "subresource") "scale") }}
{{- $isApplied = or $isApplied (eq .operation "Apply") }}
{{- end }}
{{- if not (and $isScaled $isApplied) }}
{{- .spec.replicas }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "pgcursus.generatedUsersSecret" -}}
{{ include "pgcursus.name" . }}-users
{{- end }}

{{- /*
The name of the Secret with the brokers' users, or nothing. The generated users outlive auth.enabled, because the database
requires authentication until waive_authentication().
*/}}
{{- define "pgcursus.usersSecret" -}}
{{- $generated := include "pgcursus.generatedUsersSecret" . }}
{{- if .Values.auth.existingSecret }}
{{- .Values.auth.existingSecret }}
{{- else if or .Values.auth.enabled (lookup "v1" "Secret" .Release.Namespace $generated) }}
{{- $generated }}
{{- end }}
{{- end }}

{{- define "pgcursus.serviceAddress" -}}
{{ include "pgcursus.name" . }}.{{ .Release.Namespace }}.svc:{{ .Values.service.port }}
{{- end }}

{{- /* The configuration file. Helm keeps a setting that was removed with `--set config.NAME=null`, as null. */}}
{{- define "pgcursus.config" -}}
{{- $config := dict }}
{{- range $name, $value := .Values.config }}
{{- if not (kindIs "invalid" $value) }}
{{- $_ := set $config $name $value }}
{{- end }}
{{- end }}
{{- toYaml $config }}
{{- end }}

{{- /* "true" or "false": the value of the setting require_metrics_auth. */}}
{{- define "pgcursus.requireMetricsAuth" -}}
{{ dig "require_metrics_auth" .Values.auth.enabled (include "pgcursus.config" . | fromYaml) }}
{{- end }}

{{- /* The value of the setting `listeners`. Kubernetes expands $(POD_NAME) and $(POD_INDEX). */}}
{{- define "pgcursus.listeners" -}}
{{- $advertise := include "pgcursus.serviceAddress" . }}
{{- if .Values.perBrokerAddresses }}
{{- $advertise = printf "$(POD_NAME).%s-brokers.%s.svc:9000" (include "pgcursus.name" .) .Release.Namespace }}
{{- end }}
{{- $listeners := list (dict "name" "internal" "address" "*:9000" "advertise" $advertise) }}
{{- with .Values.external }}
{{- if .enabled }}
{{- $external := dict "name" "external" "address" "*:9001" "advertise" (replace "{index}" "$(POD_INDEX)" .advertise) }}
{{- if .proxyProtocolFrom }}
{{- $_ := set $external "proxy_protocol_from" .proxyProtocolFrom }}
{{- end }}
{{- $listeners = append $listeners $external }}
{{- end }}
{{- end }}
{{- toJson $listeners }}
{{- end }}

{{- /* The argument is the value tieredStorage. */}}
{{- define "pgcursus.tieredStorageEnv" -}}
{{- $variables := dict "PGCURSUS_REMOTE_STORAGE_URL" .url "PGCURSUS_REMOTE_STORAGE_ENDPOINT" .endpoint "AWS_REGION" .region }}
{{- range $name, $value := $variables }}
{{- if $value }}
- name: {{ $name }}
  value: {{ $value | quote }}
{{- end }}
{{- end }}
{{- if .existingSecret }}
{{- range $name := list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
- name: {{ $name }}
  valueFrom:
    secretKeyRef:
      name: {{ $.existingSecret | quote }}
      key: {{ $name }}
{{- end }}
{{- end }}
{{- end }}
