{{- if .Values.configCheck.enabled }}
{{- /* A hook runs before the generated users' Secret exists. */}}
{{- $broker := list . .Values.auth.existingSecret }}
# If the brokers could not start with the new image, settings or Secrets, this Job fails, and Helm changes nothing.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "pgcursus.name" . }}-check
  labels:
    {{- include "pgcursus.jobLabels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ .Values.configCheck.activeDeadlineSeconds }}
  template:
    metadata:
      labels:
        {{- include "pgcursus.jobLabels" . | nindent 8 }}
        {{- if .Values.perBrokerAddresses }}
        apps.kubernetes.io/pod-index: "0"
        {{- end }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        pgcursus/config: {{ include "pgcursus.config" . | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "pgcursus.jobPodFields" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: check-config
          {{- include "pgcursus.containerFields" . | nindent 10 }}
          args: ["check-config", "--config", "/etc/pgcursus/pgcursus.yaml"]
          env:
            {{- include "pgcursus.brokerEnv" $broker | trim | nindent 12 }}
            {{- include "pgcursus.env" . | trim | nindent 12 }}
          volumeMounts:
            {{- include "pgcursus.brokerVolumeMounts" $broker | trim | nindent 12 }}
      volumes:
        {{- include "pgcursus.brokerVolumes" $broker | trim | nindent 8 }}
{{- end }}
