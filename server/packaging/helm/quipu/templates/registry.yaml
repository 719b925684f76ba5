{{- if .Values.registry.enabled }}
{{- $selector := include "quipu.selector" (list . "registry") }}
apiVersion: v1
kind: Service
metadata:
  {{- include "quipu.metadata" (list . "-registry" "registry") | nindent 2 }}
spec:
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - {name: {{ include "quipu.scheme" . }}, port: 8081}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "quipu.metadata" (list . "-registry" "registry") | nindent 2 }}
spec:
  replicas: {{ int .Values.registry.replicas }}
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- $selector | nindent 8 }}
    spec:
      {{- include "quipu.pod" . | nindent 6 }}
      {{- if .Values.security.enabled }}
      # The Job for the users cannot create this one: `helm install --wait` runs it only once the registry is ready.
      initContainers:
        {{- include "quipu.usersContainer" . | nindent 8 }}
      {{- end }}
      containers:
        - name: registry
          {{- include "quipu.container" . | nindent 10 }}
          command:
            - quipu
            - schema-registry
            - --listen=:8081
            - --bootstrap={{ include "quipu.bootstrap" . }}
            - --command-config=/etc/quipu/config/registry.properties
            {{- if .Values.security.enabled }}
            - --tls-certificate=/etc/quipu/web/tls-combined.pem
            {{- else }}
            - --allow-anonymous
            {{- end }}
          ports:
            - {name: web, containerPort: 8081}
          # There is no liveness probe: a registry whose topic has lost schemas may have the only copy in its memory.
          readinessProbe:
            httpGet: {path: /health/ready, port: web, scheme: {{ include "quipu.scheme" . | upper }}}
            timeoutSeconds: 5
          resources: {{ toJson .Values.registry.resources }}
          {{- if .Values.security.enabled }}
          {{- include "quipu.mounts" (list "config" "tls" "web") | nindent 10 }}
            - {name: own-user, mountPath: /etc/quipu/users, readOnly: true}
          {{- else }}
          {{- include "quipu.mounts" (list "config") | nindent 10 }}
          {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ quote .Release.Name }}}}
        {{- if .Values.security.enabled }}
        {{- include "quipu.secretVolume" (list "tls" .Values.security.tlsSecret "ca.crt") | nindent 8 }}
        {{- include "quipu.secretVolume" (list "web" .Values.registry.tlsSecret "tls-combined.pem") | nindent 8 }}
        {{- include "quipu.secretVolume" (list "users" .Values.security.usersSecret "admin" "registry") | nindent 8 }}
        {{- include "quipu.secretVolume" (list "own-user" .Values.security.usersSecret "registry") | nindent 8 }}
        {{- end }}
{{- end }}
