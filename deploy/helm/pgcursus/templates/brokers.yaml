{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tls.existingSecret) -}}
apiVersion: apps/v1
kind: {{ ternary "StatefulSet" "Deployment" .Values.perBrokerAddresses }}
metadata:
  name: {{ include "pgcursus.name" . }}
  labels:
    {{- include "pgcursus.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  {{- if .Values.perBrokerAddresses }}
  serviceName: {{ include "pgcursus.name" . }}-brokers
  podManagementPolicy: Parallel
  {{- else }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  {{- end }}
  selector:
    matchLabels:
      {{- include "pgcursus.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "pgcursus.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ toYaml .Values.config | sha256sum }}
        {{- with .Values.tieredStorage.serviceAccountAnnotations }}
        # A pod keeps the role with which it was created.
        checksum/service-account: {{ toYaml . | sha256sum }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "pgcursus.podFields" . | nindent 6 }}
      {{- if .Values.tieredStorage.serviceAccountAnnotations }}
      serviceAccountName: {{ include "pgcursus.name" . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "pgcursus.selector" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: pgcursusd
          {{- include "pgcursus.containerFields" . | nindent 10 }}
          args: ["--config", "/etc/pgcursus/pgcursus.yaml"]
          env:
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
            {{- include "pgcursus.databaseEnv" .Values.database | nindent 12 }}
            - name: PGCURSUS_NO_MIGRATE
              value: {{ .Values.migration.enabled | quote }}
            - name: PGCURSUS_BROKER_ID
              value: $(POD_NAME)
            # Clears the image's default, which `listeners` replaces.
            - name: PGCURSUS_LISTEN
              value: ""
            - name: PGCURSUS_LISTENERS
              value: {{ include "pgcursus.listeners" . | quote }}
            - name: PGCURSUS_HTTP
              value: "*:9080"
            {{- if .Values.auth.enabled }}
            - name: PGCURSUS_ENABLE_SASL
              value: "true"
            - name: PGCURSUS_SASL_USERS
              value: /etc/pgcursus-users/users.yaml
            - name: PGCURSUS_REQUIRE_METRICS_AUTH
              value: {{ include "pgcursus.requireMetricsAuth" . | quote }}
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
            {{- include "pgcursus.tieredStorageEnv" .Values.tieredStorage | trim | nindent 12 }}
            {{- include "pgcursus.env" . | trim | nindent 12 }}
          ports:
            - name: clients
              containerPort: 9000
            {{- if .Values.external.enabled }}
            - name: external
              containerPort: 9001
            {{- end }}
            - name: http
              containerPort: 9080
          # The HTTP port opens after the schema has been migrated.
          startupProbe:
            httpGet:
              path: /live
              port: http
              scheme: {{ $scheme }}
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /live
              port: http
              scheme: {{ $scheme }}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # Without PostgreSQL the broker is not ready, but restarting it would not help.
          readinessProbe:
            httpGet:
              path: /ready
              port: http
              scheme: {{ $scheme }}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: ["sleep", "{{ .Values.secondsBeforeStop }}"]
          volumeMounts:
            - name: config
              mountPath: /etc/pgcursus
              readOnly: true
            {{- if .Values.auth.enabled }}
            - name: users
              mountPath: /etc/pgcursus-users
              readOnly: true
            {{- end }}
            {{- if .Values.tls.existingSecret }}
            - name: tls
              mountPath: /etc/pgcursus-tls
              readOnly: true
            {{- end }}
            {{- include "pgcursus.volumeMounts" . | trim | nindent 12 }}
      volumes:
        - name: config
          configMap:
            name: {{ include "pgcursus.name" . }}
        {{- if .Values.auth.enabled }}
        - name: users
          secret:
            secretName: {{ .Values.auth.existingSecret | default (printf "%s-users" (include "pgcursus.name" .)) | quote }}
            defaultMode: 288  # 0440
        {{- end }}
        {{- if .Values.tls.existingSecret }}
        - name: tls
          secret:
            secretName: {{ .Values.tls.existingSecret | quote }}
            defaultMode: 288
        {{- end }}
        {{- include "pgcursus.volumes" . | trim | nindent 8 }}
