{{- $name := include "pgcursus.generatedUsersSecret" . }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace $name }}
{{- /* An upgrade keeps the Secret and its passwords, even if the new pods do not mount it: the old ones do. */}}
{{- $isOwn := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $kept) .Release.Name }}
{{- if or $isOwn (and .Values.auth.enabled (not .Values.auth.existingSecret)) }}
{{- $password := dig "data" "password" "" $kept | b64dec | default (randAlphaNum 32) }}
{{- $metricsPassword := dig "data" "metrics-password" "" $kept | b64dec | default (randAlphaNum 32) }}
{{- $admin := dict "principal" "admin" "password" $password "permissions" (list "*") }}
{{- $scraper := dict "principal" "metrics-scraper" "password" $metricsPassword "permissions" (list "topic.read") }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "pgcursus.labels" . | nindent 4 }}
type: Opaque
data:
  password: {{ $password | b64enc }}
  metrics-username: {{ $scraper.principal | b64enc }}
  metrics-password: {{ $metricsPassword | b64enc }}
  users.yaml: {{ list $admin $scraper | toJson | b64enc }}
{{- end }}
