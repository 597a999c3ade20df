{{- with .Values.tieredStorage.serviceAccountAnnotations }}
# Pods get no token for the Kubernetes API. The platform's webhook mounts a separate one for the web identity.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "pgcursus.name" $ }}
  labels:
    {{- include "pgcursus.labels" $ | nindent 4 }}
  annotations:
    {{- toYaml . | nindent 4 }}
automountServiceAccountToken: false
{{- end }}
