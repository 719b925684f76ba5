{{- $selector := include "quipu.selector" (list . "broker") }}
{{- $protocol := ternary "SASL_SSL" "PLAINTEXT" .Values.security.enabled }}
apiVersion: v1
kind: Service
metadata:
  {{- include "quipu.metadata" (list . "" "broker") | nindent 2 }}
spec:
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quipu.metadata" (list . "-brokers" "broker") | nindent 2 }}
spec:
  clusterIP: None
  # Brokers must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    - {name: peers, port: 9192}
    - {name: http, port: 9404}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "quipu.metadata" (list . "" "broker") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "quipu.metadata" (list . "" "broker") | nindent 2 }}
spec:
  serviceName: {{ .Release.Name }}-brokers
  replicas: {{ int .Values.replicas }}
  # A new cluster forms once all voters run. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- $selector | nindent 8 }}
      annotations:
        checksum/config: {{ include "quipu.serverProperties" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "quipu.pod" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: 60
      {{- if .Values.onePerNode }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- $selector | nindent 18 }}
      {{- end }}
      {{- if .Values.zones.enabled }}
      topologySpreadConstraints:
        # An even spread of all brokers could still put a majority of the voters into one zone.
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchExpressions:
              - key: statefulset.kubernetes.io/pod-name
                operator: In
                values:
                  {{- range until (include "quipu.voterCount" . | int) }}
                  - {{ $.Release.Name }}-{{ . }}
                  {{- end }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- $selector | nindent 14 }}
      {{- end }}
      containers:
        - name: quipu
          {{- include "quipu.container" . | nindent 10 }}
          {{- include "quipu.script" (list . "broker.sh") | nindent 10 }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: HOST, value: "$(POD).{{ include "quipu.domain" . }}"}
            - {name: VOTERS, value: {{ include "quipu.voterCount" . | quote }}}
            - {name: QUIPU_CONFIG, value: /etc/quipu/config/server.properties}
            - {name: QUIPU_LISTEN, value: "{{ $protocol }}://:9092"}
            - {name: QUIPU_ADVERTISE, value: "{{ $protocol }}://$(HOST):9092"}
            - {name: QUIPU_PEER_LISTEN, value: ":9192"}
            - {name: QUIPU_HTTP_LISTEN, value: ":9404"}
            {{- include "quipu.adminVariables" . | nindent 12 }}
            {{- if .Values.zones.enabled }}
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            - name: NODES_OF_ZONES
              value: "{{ range $zone, $nodes := .Values.zones.nodes }}{{ range $nodes }}{{ $zone }}={{ . }} {{ end }}{{ end }}"
            {{- end }}
            {{- if and .Values.remoteStorage.enabled .Values.remoteStorage.secret }}
            {{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
            - {name: {{ . }}, valueFrom: {secretKeyRef: {name: {{ quote $.Values.remoteStorage.secret }}, key: {{ . }}}}}
            {{- end }}
            {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: peers, containerPort: 9192}
            - {name: http, containerPort: 9404}
          # A broker is live during recovery too, so it needs no startup probe.
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            timeoutSeconds: 5
          # A restarted broker is ready once its replicas are in sync, so a rolling update waits for that.
          readinessProbe:
            httpGet: {path: /health/ready, port: http}
            periodSeconds: 2
          resources: {{ toJson .Values.resources }}
          {{- include "quipu.mounts" (.Values.security.enabled | ternary (list "config" "tls" "users") (list "config")) | nindent 10 }}
            - {name: data, mountPath: /var/lib/quipu}
      volumes:
        - {name: config, configMap: {name: {{ quote .Release.Name }}}}
        {{- if .Values.security.enabled }}
        {{- include "quipu.secretVolume" (list "tls" .Values.security.tlsSecret "ca.crt" "tls-combined.pem") | nindent 8 }}
        {{- include "quipu.secretVolume" (list "users" .Values.security.usersSecret "admin") | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
