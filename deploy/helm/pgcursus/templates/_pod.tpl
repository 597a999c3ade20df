{{- /* The parts that the brokers' pods and the Job's pod have in common. */}}

{{- define "pgcursus.podFields" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- range $field := list "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
{{- with get $.Values $field }}
{{ toYaml (dict $field .) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A Job must fit on a node that has a broker. */}}
{{- define "pgcursus.jobPodFields" -}}
{{- $values := deepCopy .Values.AsMap }}
{{- $_ := unset $values.affinity "podAntiAffinity" }}
{{- include "pgcursus.podFields" (dict "Values" $values) }}
{{- end }}

{{- define "pgcursus.containerFields" -}}
image: {{ printf "%s:%v" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
resources:
  {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: ["ALL"]
{{- with .Values.extraEnvFrom }}
envFrom:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- /* The argument has the fields existingSecret and key. */}}
{{- define "pgcursus.databaseEnv" -}}
- name: PGCURSUS_DATABASE
  valueFrom:
    secretKeyRef:
      name: {{ .existingSecret | quote }}
      key: {{ .key | quote }}
{{- end }}

{{- define "pgcursus.env" -}}
{{- if or .Values.database.ca.existingSecret .Values.database.ca.existingConfigMap }}
- name: PGSSLMODE
  value: verify-full
- name: PGSSLROOTCERT
  value: /etc/pgcursus-database/ca.crt
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "pgcursus.volumeMounts" -}}
{{- if or .Values.database.ca.existingSecret .Values.database.ca.existingConfigMap }}
- name: database-ca
  mountPath: /etc/pgcursus-database
  readOnly: true
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- /* Only the certificate is mounted: the Secret of CloudNativePG's CA also has the private key. */}}
{{- define "pgcursus.volumes" -}}
{{- with .Values.database.ca }}
{{- if or .existingSecret .existingConfigMap }}
- name: database-ca
  {{- if .existingSecret }}
  secret:
    secretName: {{ .existingSecret | quote }}
  {{- else }}
  configMap:
    name: {{ .existingConfigMap | quote }}
  {{- end }}
    items:
      - key: {{ .key | quote }}
        path: ca.crt
{{- end }}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}
