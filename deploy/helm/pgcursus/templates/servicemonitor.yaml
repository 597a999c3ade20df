{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "pgcursus.name" . }}
  labels:
    {{- include "pgcursus.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "pgcursus.selector" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- $endpoint := deepCopy .Values.serviceMonitor.endpoint }}
      {{- /* The alerts and the dashboard tell installations apart by this label. Later relabelings can replace it. */}}
      {{- $installation := printf "%s/%s" .Release.Namespace .Release.Name }}
      {{- $label := dict "action" "replace" "targetLabel" "pgcursus_installation" "replacement" $installation }}
      {{- $_ := set $endpoint "relabelings" (prepend ($endpoint.relabelings | default list) $label) }}
      {{- with .Values.tls.existingSecret }}
      {{- $_ := set $endpoint "scheme" "https" }}
      {{- /* Prometheus connects to the pods' addresses, and not every Secret has the CA's certificate. */}}
      {{- $name := printf "%s.%s.svc" (include "pgcursus.name" $) $.Release.Namespace }}
      {{- $tls := dict "serverName" $name "ca" (dict "secret" (dict "name" . "key" "tls.crt")) }}
      {{- $_ := set $endpoint "tlsConfig" ($endpoint.tlsConfig | default $tls) }}
      {{- end }}
      {{- $hasLogin := or $endpoint.basicAuth $endpoint.authorization $endpoint.oauth2 }}
      {{- if and (eq (include "pgcursus.requireMetricsAuth" .) "true") (not $hasLogin) }}
      {{- if .Values.auth.existingSecret }}
      {{- fail "serviceMonitor.enabled with auth.existingSecret requires serviceMonitor.endpoint.basicAuth, for a user with topic.read" }}
      {{- end }}
      {{- $secret := include "pgcursus.generatedUsersSecret" . }}
      {{- $username := dict "name" $secret "key" "metrics-username" }}
      {{- $_ := set $endpoint "basicAuth" (dict "username" $username "password" (dict "name" $secret "key" "metrics-password")) }}
      {{- end }}
      {{- with $endpoint }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
{{- end }}
