apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "quipu.metadata" (list . "" "broker") | nindent 2 }}
  annotations:
    # Like the volumes, this outlasts `helm uninstall`, so that the guard knows which cluster they belong to.
    helm.sh/resource-policy: keep
data:
  # The guard compares the next values with these, and with server.properties.
  replicas: {{ int .Values.replicas | quote }}
  voters: {{ include "quipu.voterCount" . | quote }}
  security: {{ quote .Values.security.enabled }}
  server.properties: |
    {{- include "quipu.serverProperties" . | trim | nindent 4 }}
  admin.properties: |
    {{- include "quipu.clientProperties" (list . "admin") | nindent 4 }}
  schemas.properties: |
    {{- include "quipu.clientProperties" (list . "admin") | nindent 4 }}
    {{- include "quipu.schemaProperties" . | nindent 4 }}
  console.properties: |
    {{- include "quipu.clientProperties" (list . "") | nindent 4 }}
    {{- include "quipu.schemaProperties" . | nindent 4 }}
  registry.properties: |
    {{- include "quipu.clientProperties" (list . "registry") | nindent 4 }}
