{{- /*
The parts that the brokers' pods and the pod that checks their configuration have in common. The argument of each is a list
of the root context and the name of the Secret with the users, which may be empty.
*/}}

{{- define "pgcursus.brokerEnv" -}}
{{- $users := last . }}
{{- with first . }}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
{{- if .Values.perBrokerAddresses }}
- name: POD_INDEX
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
{{- end }}
{{- include "pgcursus.databaseEnv" .Values.database | nindent 0 }}
- name: PGCURSUS_NO_MIGRATE
  value: {{ .Values.migration.enabled | quote }}
- name: PGCURSUS_REPLACE_BROKERS
  value: "true"
- name: PGCURSUS_BROKER_ID
  value: $(POD_NAME)
# Clears the image's default, which `listeners` replaces.
- name: PGCURSUS_LISTEN
  value: ""
- name: PGCURSUS_LISTENERS
  value: {{ include "pgcursus.listeners" . | quote }}
- name: PGCURSUS_HTTP
  value: "*:9080"
{{- if $users }}
- name: PGCURSUS_SASL_USERS
  value: /etc/pgcursus-users/users.yaml
{{- end }}
{{- if .Values.auth.enabled }}
- name: PGCURSUS_ENABLE_SASL
  value: "true"
- name: PGCURSUS_REQUIRE_METRICS_AUTH
  value: {{ include "pgcursus.requireMetricsAuth" . | quote }}
{{- end }}
{{- if ne (include "pgcursus.requireMetricsAuth" .) "true" }}
# The values have turned off authentication, for all clients or for the metrics.
- name: PGCURSUS_ALLOW_UNAUTHENTICATED
  value: "true"
{{- end }}
{{- if .Values.tls.existingSecret }}
- name: PGCURSUS_USE_TLS
  value: "true"
- name: PGCURSUS_HTTP_USE_TLS
  value: "true"
- name: PGCURSUS_TLS_CERT_PATH
  value: /etc/pgcursus-tls/tls.crt
- name: PGCURSUS_TLS_KEY_PATH
  value: /etc/pgcursus-tls/tls.key
{{- end }}
{{- include "pgcursus.tieredStorageEnv" .Values.tieredStorage | trim | nindent 0 }}
{{- end }}
{{- end }}

{{- define "pgcursus.brokerVolumeMounts" -}}
{{- $users := last . }}
{{- with first . }}
- name: config
  mountPath: /etc/pgcursus
  readOnly: true
{{- if $users }}
- name: users
  mountPath: /etc/pgcursus-users
  readOnly: true
{{- end }}
{{- if .Values.tls.existingSecret }}
- name: tls
  mountPath: /etc/pgcursus-tls
  readOnly: true
{{- end }}
{{- include "pgcursus.volumeMounts" . | trim | nindent 0 }}
{{- end }}
{{- end }}

{{- /* The settings are an annotation of the pod, not a ConfigMap, so that an upgrade cannot change those of older pods. */}}
{{- define "pgcursus.brokerVolumes" -}}
{{- $users := last . }}
{{- with first . }}
- name: config
  downwardAPI:
    items:
      - path: pgcursus.yaml
        fieldRef:
          fieldPath: metadata.annotations['pgcursus/config']
{{- if $users }}
- name: users
  secret:
    secretName: {{ $users | quote }}
    defaultMode: 288  # 0440
{{- end }}
{{- if .Values.tls.existingSecret }}
- name: tls
  secret:
    secretName: {{ .Values.tls.existingSecret | quote }}
    defaultMode: 288
{{- end }}
{{- include "pgcursus.volumes" . | trim | nindent 0 }}
{{- end }}
{{- end }}
