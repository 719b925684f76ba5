{{- /* For each volume: the Secret, and the keys that it must have. */}}
{{- $secrets := dict }}
{{- with .Values }}
{{- if .security.enabled }}
{{- $_ := set $secrets "tls" (list .security.tlsSecret "ca.crt" "tls-combined.pem") }}
{{- $_ := set $secrets "users" (compact (list .security.usersSecret "admin" (ternary "registry" "" .registry.enabled))) }}
{{- if .console.enabled }}{{ $_ := set $secrets "console" (list .console.tlsSecret "tls-combined.pem") }}{{ end }}
{{- if .registry.enabled }}{{ $_ := set $secrets "registry" (list .registry.tlsSecret "tls-combined.pem") }}{{ end }}
{{- end }}
{{- if and .remoteStorage.enabled .remoteStorage.secret }}
{{- $_ := set $secrets "bucket" (list .remoteStorage.secret "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY") }}
{{- end }}
{{- end }}
# Runs before Helm changes anything, so the ConfigMap still describes the cluster as it is.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quipu.metadata" (list . "-guard" "guard") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "quipu.selector" (list . "guard") | nindent 8 }}
    spec:
      {{- include "quipu.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: guard
          {{- include "quipu.container" . | nindent 10 }}
          {{- include "quipu.script" (list . "guard.sh") | nindent 10 }}
          env:
            {{- include "quipu.adminVariables" . | nindent 12 }}
            - {name: RELEASE, value: {{ quote .Release.Name }}}
            - {name: NAMESPACE, value: {{ quote .Release.Namespace }}}
            - {name: REPLICAS, value: {{ int .Values.replicas | quote }}}
            - {name: VOTERS, value: {{ include "quipu.voterCount" . | quote }}}
            - {name: SECURITY, value: {{ quote .Values.security.enabled }}}
            - {name: PROPERTIES, value: {{ include "quipu.serverProperties" . | replace "$" "$$" | quote }}}
            - {name: ALLOW_CHANGING, value: {{ join " " .Values.allowChanging | quote }}}
            - name: SECRETS
              value: "{{ range $volume, $needs := $secrets }}{{ range rest $needs }}{{ $volume }}/{{ . }}={{ first $needs }} {{ end }}{{ end }}"
          {{- include "quipu.shortResources" . | nindent 10 }}
          {{- include "quipu.mounts" (append (keys $secrets | sortAlpha) "config") | nindent 10 }}
      # The volumes are optional, so that the guard starts, and can name what is missing.
      volumes:
        - {name: config, configMap: {name: {{ quote .Release.Name }}, optional: true}}
        {{- range $volume, $needs := $secrets }}
        - {name: {{ $volume }}, secret: {secretName: {{ first $needs | quote }}, optional: true}}
        {{- end }}
