{{- /* Rejects values that would be ignored, or that would install brokers which are unreachable or unprotected. */}}
{{- $replacements := dict
  "database" "database.existingSecret"
  "sasl_users" "auth.existingSecret"
  "enable_sasl" "auth.enabled"
  "use_tls" "tls.existingSecret"
  "http_use_tls" "tls.existingSecret"
  "no_migrate" "migration.enabled"
  "remote_storage_url" "tieredStorage.url"
  "remote_storage_endpoint" "tieredStorage.endpoint"
  "broker_id" "perBrokerAddresses"
  "listen" "service.port"
  "http" "networkPolicy.httpFrom"
  "listeners" "external"
  "advertise" "external.advertise" }}
{{- range $setting, $value := $replacements }}
{{- if hasKey $.Values.config $setting }}
{{- fail (printf "config.%s is set by the chart: use %s" $setting $value) }}
{{- end }}
{{- end }}
{{- if hasKey .Values.config "standby_database" }}
{{- fail "config.standby_database may contain a password: set PGCURSUS_STANDBY_DATABASE in extraEnv, from a Secret" }}
{{- end }}

{{- if and .Values.database.ca.existingSecret .Values.database.ca.existingConfigMap }}
{{- fail "database.ca.existingSecret and database.ca.existingConfigMap cannot be combined" }}
{{- end }}
{{- if and .Values.migration.existingSecret (not .Values.migration.enabled) }}
{{- fail "migration.existingSecret requires migration.enabled" }}
{{- end }}

{{- with .Values.tieredStorage }}
{{- if and (not .url) (or .endpoint .region .existingSecret .serviceAccountAnnotations) }}
{{- fail "the values under tieredStorage require tieredStorage.url" }}
{{- end }}
{{- if and .serviceAccountAnnotations .existingSecret }}
{{- fail "tieredStorage.serviceAccountAnnotations and tieredStorage.existingSecret cannot be combined" }}
{{- end }}
{{- if and .serviceAccountAnnotations $.Values.serviceAccountName }}
{{- fail "tieredStorage.serviceAccountAnnotations and serviceAccountName cannot be combined: annotate that ServiceAccount instead" }}
{{- end }}
{{- end }}

{{- if .Values.external.enabled }}
{{- $advertise := required "external.enabled requires external.advertise" .Values.external.advertise }}
{{- if ne (contains "{index}" $advertise) .Values.perBrokerAddresses }}
{{- fail (printf "invalid external.advertise %q: it must contain {index} if and only if perBrokerAddresses is set" $advertise) }}
{{- end }}
{{- if and .Values.networkPolicy.enabled (not .Values.networkPolicy.externalFrom) }}
{{- fail "external.enabled requires networkPolicy.externalFrom, which lists the clients' networks" }}
{{- end }}
{{- if not (or .Values.tls.existingSecret (eq (toString .Values.external.allowPlaintext) "true")) }}
{{- fail "external.enabled requires tls.existingSecret: set external.allowPlaintext to send passwords and records unencrypted" }}
{{- end }}
{{- end }}
