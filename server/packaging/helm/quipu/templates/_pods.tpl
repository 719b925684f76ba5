{{/* The parts that all pods and containers have. */}}

{{- define "quipu.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "quipu.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end }}

{{/* A command that runs a script of files/. Takes (list $ "guard.sh"). */}}
{{- define "quipu.script" -}}
command:
  - bash
  - -c
  - |
    {{- (first .).Files.Get (print "files/" (last .)) | trim | nindent 4 }}
{{- end }}

{{/* The variables with which the commands of quipu reach the cluster as the user admin. */}}
{{- define "quipu.adminVariables" -}}
- {name: QUIPU_BOOTSTRAP, value: {{ include "quipu.bootstrap" . | quote }}}
- {name: QUIPU_COMMAND_CONFIG, value: /etc/quipu/config/admin.properties}
{{- end }}

{{/* Mounts each of the named volumes at /etc/quipu/NAME. */}}
{{- define "quipu.mounts" -}}
volumeMounts:
  {{- range . }}
  - {name: {{ . }}, mountPath: /etc/quipu/{{ . }}, readOnly: true}
  {{- end }}
{{- end }}

{{/* A volume with some keys of a Secret, and no others. Takes (list "volume" "secret" "key"...). */}}
{{- define "quipu.secretVolume" -}}
- name: {{ first . }}
  secret:
    secretName: {{ index . 1 | quote }}
    items:
      {{- range slice . 2 }}
      - {key: {{ . }}, path: {{ . }}}
      {{- end }}
{{- end }}

{{/* The container that stores the users of the volume `users` in the cluster. */}}
{{- define "quipu.usersContainer" -}}
- name: users
  {{- include "quipu.container" . | nindent 2 }}
  {{- include "quipu.script" (list . "users.sh") | nindent 2 }}
  env:
    {{- include "quipu.adminVariables" . | nindent 4 }}
    - {name: HAS_REGISTRY, value: {{ quote .Values.registry.enabled }}}
  {{- include "quipu.shortResources" . | nindent 2 }}
  {{- include "quipu.mounts" (list "config" "tls" "users") | nindent 2 }}
{{- end }}

{{/* The resources of a container that only runs a few commands. */}}
{{- define "quipu.shortResources" -}}
resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}
{{- end }}
