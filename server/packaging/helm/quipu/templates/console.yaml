{{- if .Values.console.enabled }}
{{- $selector := include "quipu.selector" (list . "console") }}
apiVersion: v1
kind: Service
metadata:
  {{- include "quipu.metadata" (list . "-console" "console") | nindent 2 }}
spec:
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - {name: {{ include "quipu.scheme" . }}, port: 9080}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "quipu.metadata" (list . "-console" "console") | nindent 2 }}
spec:
  # Sessions are in the memory of one process.
  replicas: 1
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- $selector | nindent 8 }}
      annotations:
        checksum/config: {{ include "quipu.schemaProperties" . | sha256sum | quote }}
    spec:
      {{- include "quipu.pod" . | nindent 6 }}
      containers:
        - name: console
          {{- include "quipu.container" . | nindent 10 }}
          command:
            - quipu
            - console
            - --listen=:9080
            - --bootstrap={{ include "quipu.bootstrap" . }}
            - --command-config=/etc/quipu/config/console.properties
            {{- with .Values.console.url }}
            - {{ print "--url=" . | quote }}
            {{- else }}
            - --url={{ include "quipu.scheme" . }}://{{ .Release.Name }}-console.{{ .Release.Namespace }}.svc:9080
            {{- end }}
            {{- if .Values.security.enabled }}
            - --tls-certificate=/etc/quipu/web/tls-combined.pem
            {{- else }}
            - --allow-anonymous
            {{- end }}
            {{- if .Values.console.readOnly }}
            - --read-only
            {{- end }}
          ports:
            - {name: web, containerPort: 9080}
          readinessProbe:
            tcpSocket: {port: web}
          resources: {{ toJson .Values.console.resources }}
          {{- include "quipu.mounts" (.Values.security.enabled | ternary (list "config" "tls" "web") (list "config")) | nindent 10 }}
      volumes:
        - {name: config, configMap: {name: {{ quote .Release.Name }}}}
        {{- if .Values.security.enabled }}
        {{- include "quipu.secretVolume" (list "tls" .Values.security.tlsSecret "ca.crt") | nindent 8 }}
        {{- include "quipu.secretVolume" (list "web" .Values.console.tlsSecret "tls-combined.pem") | nindent 8 }}
        {{- end }}
{{- end }}
