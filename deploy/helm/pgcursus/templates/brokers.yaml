{{- $users := include "pgcursus.usersSecret" . }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tls.existingSecret) -}}
apiVersion: apps/v1
kind: {{ include "pgcursus.workloadKind" . }}
metadata:
  name: {{ include "pgcursus.name" . }}
  labels:
    {{- include "pgcursus.labels" . | nindent 4 }}
spec:
  {{- with include "pgcursus.replicas" . }}
  replicas: {{ . }}
  {{- end }}
  {{- if .Values.perBrokerAddresses }}
  serviceName: {{ include "pgcursus.name" . }}-brokers
  # OrderedReady would wait for the brokers that a migration has replaced, which never become ready again.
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
        pgcursus/config: {{ include "pgcursus.config" . | quote }}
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
      {{- if .Values.migration.enabled }}
      # Unlike a hook's Job, this commits only when a new pod is scheduled and has its image, which keeps the pause short.
      initContainers:
        - name: migrate
          {{- include "pgcursus.containerFields" . | nindent 10 }}
          args: ["migrate", "--replace-brokers"]
          env:
            {{- $database := ternary .Values.database .Values.migration (empty .Values.migration.existingSecret) }}
            {{- include "pgcursus.databaseEnv" $database | nindent 12 }}
            {{- include "pgcursus.env" . | trim | nindent 12 }}
          {{- with include "pgcursus.volumeMounts" . | trim }}
          volumeMounts:
            {{- . | nindent 12 }}
          {{- end }}
      {{- end }}
      containers:
        - name: pgcursusd
          {{- include "pgcursus.containerFields" . | nindent 10 }}
          args: ["--config", "/etc/pgcursus/pgcursus.yaml"]
          env:
            {{- include "pgcursus.brokerEnv" (list . $users) | trim | nindent 12 }}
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
          # The HTTP port opens after the schema has been migrated, which waits for up to a day for a pg_dump.
          startupProbe:
            httpGet:
              path: /live
              port: http
              scheme: {{ $scheme }}
            periodSeconds: 1
            failureThreshold: 86400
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
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: ["sleep", "{{ .Values.secondsBeforeStop }}"]
          volumeMounts:
            {{- include "pgcursus.brokerVolumeMounts" (list . $users) | trim | nindent 12 }}
      volumes:
        {{- include "pgcursus.brokerVolumes" (list . $users) | trim | nindent 8 }}
