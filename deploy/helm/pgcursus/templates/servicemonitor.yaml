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
  # The alerts in deploy/prometheus require the job name "pgcursus".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "pgcursus.selector" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- $endpoint := deepCopy .Values.serviceMonitor.endpoint }}
      {{- with .Values.tls.existingSecret }}
      {{- $_ := set $endpoint "scheme" "https" }}
      {{- /* Prometheus connects to the pods' addresses, and not every Secret has the CA's certificate. */}}
      {{- $name := printf "%s.%s.svc" (include "pgcursus.name" $) $.Release.Namespace }}
      {{- $tls := dict "serverName" $name "ca" (dict "secret" (dict "name" . "key" "tls.crt")) }}
      {{- $_ := set $endpoint "tlsConfig" ($endpoint.tlsConfig | default $tls) }}
      {{- end }}
      {{- with $endpoint }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
{{- end }}
