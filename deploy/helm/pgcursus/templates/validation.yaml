{{- /*
Rejects values that would be ignored, or that would install brokers which are unreachable or unprotected.
values.schema.json has checked each value by itself.
*/}}
{{- $config := include "pgcursus.config" . | fromYaml }}

{{- /* These have no defaults, so that an upgrade which omits the release's values fails. */}}
{{- range $name, $value := dict "database.existingSecret" .Values.database.existingSecret "image.repository" .Values.image.repository }}
{{- if not $value }}
{{- fail (printf "%s is required%s" $name (ternary ": pass all of the release's values to an upgrade, or --reset-then-reuse-values" "" $.Release.IsUpgrade)) }}
{{- end }}
{{- end }}

{{- $otherKind := ternary "Deployment" "StatefulSet" .Values.perBrokerAddresses }}
{{- if lookup "apps/v1" $otherKind .Release.Namespace (include "pgcursus.name" .) }}
{{- fail (printf "changing perBrokerAddresses stops all brokers at once: to do so, first delete the %s %s" $otherKind (include "pgcursus.name" .)) }}
{{- end }}

{{- $replacements := dict
  "database" "database.existingSecret"
  "sasl_users" "auth.existingSecret"
  "enable_sasl" "auth.enabled"
  "allow_unauthenticated" "auth.enabled"
  "use_tls" "tls.existingSecret"
  "http_use_tls" "tls.existingSecret"
  "tls_cert_path" "tls.existingSecret"
  "tls_key_path" "tls.existingSecret"
  "no_migrate" "migration.enabled"
  "remote_storage_url" "tieredStorage.url"
  "remote_storage_endpoint" "tieredStorage.endpoint"
  "broker_id" "perBrokerAddresses"
  "advertised_host" "perBrokerAddresses"
  "listen" "service.port"
  "http" "networkPolicy.httpFrom"
  "listeners" "external"
  "advertise" "external.advertise" }}
{{- range $setting, $value := $replacements }}
{{- if hasKey $config $setting }}
{{- fail (printf "config.%s is set by the chart: use %s" $setting $value) }}
{{- end }}
{{- end }}
{{- if hasKey $config "replace_brokers" }}
{{- fail "config.replace_brokers is set by the chart" }}
{{- end }}
{{- if hasKey $config "standby_database" }}
{{- fail "config.standby_database may contain a password: set PGCURSUS_STANDBY_DATABASE in extraEnv, from a Secret" }}
{{- end }}

{{- /* A variable would silently override a setting of the file, or an earlier variable. */}}
{{- $variables := list }}
{{- range include "pgcursus.brokerEnv" (list . (include "pgcursus.usersSecret" .)) | fromYamlArray }}
{{- $variables = append $variables .name }}
{{- end }}
{{- range keys $config }}
{{- $variables = append $variables (printf "PGCURSUS_%s" (upper .)) }}
{{- end }}
{{- range .Values.extraEnv }}
{{- if has .name $variables }}
{{- fail (printf "%s in extraEnv would override another value" .name) }}
{{- end }}
{{- end }}

{{- /* Each row: a value, whether it is set, the value that it requires, and whether that is set. */}}
{{- with .Values }}
{{- $hasNodePorts := and .external.enabled (ne .external.service.type "ClusterIP") }}
{{- range list
  (list "database.ca.key" (ne .database.ca.key "ca.crt") "database.ca.existingSecret or existingConfigMap" (or .database.ca.existingSecret .database.ca.existingConfigMap))
  (list "migration.existingSecret" .migration.existingSecret "migration.enabled" .migration.enabled)
  (list "migration.key" (ne .migration.key "dsn") "migration.existingSecret" .migration.existingSecret)
  (list "config.require_metrics_auth" $config.require_metrics_auth "auth.enabled" .auth.enabled)
  (list "external.advertise" .external.advertise "external.enabled" .external.enabled)
  (list "external.proxyProtocolFrom" .external.proxyProtocolFrom "external.enabled" .external.enabled)
  (list "external.service.annotations" .external.service.annotations "external.enabled" .external.enabled)
  (list "external.service.nodePort" .external.service.nodePort "external.enabled and a Service with node ports" $hasNodePorts)
  (list "external.allowPlaintext" .external.allowPlaintext "an empty tls.existingSecret" (not .tls.existingSecret))
  (list "networkPolicy.externalFrom" .networkPolicy.externalFrom "external.enabled and networkPolicy.enabled" (and .external.enabled .networkPolicy.enabled))
  (list "networkPolicy.egress" .networkPolicy.egress "networkPolicy.enabled" .networkPolicy.enabled)
  (list "serviceMonitor.endpoint" .serviceMonitor.endpoint "serviceMonitor.enabled" .serviceMonitor.enabled)
  (list "serviceMonitor.labels" .serviceMonitor.labels "serviceMonitor.enabled" .serviceMonitor.enabled)
  (list "serviceMonitor.enabled" .serviceMonitor.enabled "config.enable_exporter" (dig "enable_exporter" true $config)) }}
{{- if and (index . 1) (not (index . 3)) }}
{{- fail (printf "%s requires %s" (index . 0) (index . 2)) }}
{{- end }}
{{- end }}
{{- end }}

{{- if has (dig "exporter_port" 0 $config | int) (list 9000 9001 9080) }}
{{- fail (printf "config.exporter_port %v is used by another listener" $config.exporter_port) }}
{{- end }}

{{- $drain := dig "drain_timeout_ms" 10000 $config | int }}
{{- if le (mul (sub .Values.terminationGracePeriodSeconds .Values.secondsBeforeStop) 1000) $drain }}
{{- fail (printf "terminationGracePeriodSeconds must exceed secondsBeforeStop plus config.drain_timeout_ms (%d ms)" $drain) }}
{{- end }}

{{- if and .Values.database.ca.existingSecret .Values.database.ca.existingConfigMap }}
{{- fail "database.ca.existingSecret and database.ca.existingConfigMap cannot be combined" }}
{{- end }}

{{- with .Values.tieredStorage }}
{{- range $setting := keys $config }}
{{- if and (hasPrefix "remote_" $setting) (not $.Values.tieredStorage.url) }}
{{- fail (printf "config.%s requires tieredStorage.url" $setting) }}
{{- end }}
{{- end }}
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
{{- $nodePort := toString .Values.external.service.nodePort }}
{{- if and $nodePort (ne (contains "{index}" $nodePort) .Values.perBrokerAddresses) }}
{{- fail (printf "invalid external.service.nodePort %q: it must contain {index} if and only if perBrokerAddresses is set" $nodePort) }}
{{- end }}
{{- $lastNodePort := replace "{index}" (toString (max 0 (sub (int .Values.replicas) 1))) $nodePort }}
{{- if gt (int $lastNodePort) 65535 }}
{{- fail (printf "external.service.nodePort %q gives the last broker the invalid port %s" $nodePort $lastNodePort) }}
{{- end }}
{{- if and .Values.perBrokerAddresses (eq (toString .Values.replicas) "auto") }}
{{- fail "replicas cannot be auto with perBrokerAddresses and external.enabled, because Helm creates a Service for each broker" }}
{{- end }}
{{- if and .Values.networkPolicy.enabled (not .Values.networkPolicy.externalFrom) }}
{{- fail "external.enabled requires networkPolicy.externalFrom, which lists the clients' networks" }}
{{- end }}
{{- if not (or .Values.tls.existingSecret .Values.external.allowPlaintext) }}
{{- fail "external.enabled requires tls.existingSecret: set external.allowPlaintext to send passwords and records unencrypted" }}
{{- end }}
{{- end }}
