apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "pgcursus.name" . }}
  labels:
    {{- include "pgcursus.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 1
      maxSurge: 1
  selector:
    matchLabels:
      {{- include "pgcursus.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "pgcursus.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ toYaml .Values.config | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "pgcursus.selector" . | nindent 14 }}
      containers:
        - name: pgcursusd
          image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: ["--config", "/etc/pgcursus/pgcursus.yaml"]
          env:
            - name: PGCURSUS_DATABASE
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.database.existingSecret }}
                  key: {{ .Values.database.key }}
            - name: PGCURSUS_BROKER_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: PGCURSUS_LISTEN
              value: "*:9000"
            - name: PGCURSUS_HTTP
              value: "*:9080"
            - name: PGCURSUS_ADVERTISE
              {{- if .Values.advertise }}
              value: {{ .Values.advertise | quote }}
              {{- else }}
              value: "{{ include "pgcursus.name" . }}.{{ .Release.Namespace }}.svc:{{ .Values.service.port }}"
              {{- end }}
            {{- if .Values.auth.enabled }}
            - name: PGCURSUS_ENABLE_SASL
              value: "true"
            - name: PGCURSUS_SASL_USERS
              value: /etc/pgcursus-users/users.yaml
            {{- end }}
            {{- if .Values.tls.existingSecret }}
            - name: PGCURSUS_USE_TLS
              value: "true"
            - name: PGCURSUS_TLS_CERT_PATH
              value: /etc/pgcursus-tls/tls.crt
            - name: PGCURSUS_TLS_KEY_PATH
              value: /etc/pgcursus-tls/tls.key
            {{- end }}
          ports:
            - name: clients
              containerPort: 9000
            - name: http
              containerPort: 9080
          # At startup the broker waits for PostgreSQL and migrates the schema.
          startupProbe:
            httpGet:
              path: /live
              port: http
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /live
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # Without PostgreSQL the broker is not ready, but restarting it would not help.
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: ["sleep", "{{ .Values.secondsBeforeStop }}"]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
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
      volumes:
        - name: config
          configMap:
            name: {{ include "pgcursus.name" . }}
        {{- if .Values.auth.enabled }}
        - name: users
          secret:
            {{- if .Values.auth.existingSecret }}
            secretName: {{ .Values.auth.existingSecret }}
            {{- else }}
            secretName: {{ include "pgcursus.name" . }}-users
            {{- end }}
            defaultMode: 288  # 0440
        {{- end }}
        {{- if .Values.tls.existingSecret }}
        - name: tls
          secret:
            secretName: {{ .Values.tls.existingSecret }}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
