{{- if .Values.security.enabled }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quipu.metadata" (list . "-users" "users") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  template:
    metadata:
      labels:
        {{- include "quipu.selector" (list . "users") | nindent 8 }}
    spec:
      {{- include "quipu.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        {{- include "quipu.usersContainer" . | nindent 8 }}
      volumes:
        - {name: config, configMap: {name: {{ quote .Release.Name }}}}
        - {name: users, secret: {secretName: {{ quote .Values.security.usersSecret }}}}
        {{- include "quipu.secretVolume" (list "tls" .Values.security.tlsSecret "ca.crt") | nindent 8 }}
{{- end }}
