{{- if .Values.migration.enabled }}
# A hook runs before the release's other objects exist, so this Job uses none of them.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "pgcursus.name" . }}-migration
  labels:
    {{- include "pgcursus.jobLabels" (list . "migration") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    # After the check of the configuration, because a migration cannot be undone.
    helm.sh/hook-weight: "1"
spec:
  # One retry covers a failover. The migrator itself waits for locks, and the brokers may be stopped meanwhile.
  backoffLimit: 1
  activeDeadlineSeconds: {{ .Values.migration.activeDeadlineSeconds }}
  template:
    metadata:
      labels:
        {{- include "pgcursus.jobLabels" (list . "migration") | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "pgcursus.jobPodFields" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: migrate
          {{- include "pgcursus.containerFields" . | nindent 10 }}
          args: ["migrate"]
          env:
            {{- $database := ternary .Values.database .Values.migration (empty .Values.migration.existingSecret) }}
            {{- include "pgcursus.databaseEnv" $database | nindent 12 }}
            {{- include "pgcursus.env" . | trim | nindent 12 }}
          {{- with include "pgcursus.volumeMounts" . | trim }}
          volumeMounts:
            {{- . | nindent 12 }}
          {{- end }}
      {{- with include "pgcursus.volumes" . | trim }}
      volumes:
        {{- . | nindent 8 }}
      {{- end }}
{{- end }}
