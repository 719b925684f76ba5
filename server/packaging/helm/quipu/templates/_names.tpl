{{/* Names, labels and addresses. */}}

{{/* The labels that select one component. Takes (list $ "broker"). */}}
{{- define "quipu.selector" -}}
app.kubernetes.io/name: quipu
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* The metadata of an object. Takes (list $ "suffix of the name" "component"). */}}
{{- define "quipu.metadata" -}}
{{- $root := first . -}}
name: {{ print $root.Release.Name (index . 1) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "quipu.selector" (list $root (last .)) | nindent 2 }}
{{- end }}

{{/* The domain of the brokers' pods. */}}
{{- define "quipu.domain" -}}
{{ .Release.Name }}-brokers.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "quipu.voterCount" -}}
{{ min .Values.replicas .Values.voters }}
{{- end }}

{{/* The voters' addresses for clients. Unlike the Service, they also lead to brokers that are not ready. */}}
{{- define "quipu.bootstrap" -}}
{{- range $id := until (include "quipu.voterCount" . | int) -}}
{{ if $id }},{{ end }}{{ $.Release.Name }}-{{ $id }}.{{ include "quipu.domain" $ }}:9092
{{- end }}
{{- end }}

{{- define "quipu.voters" -}}
{{- range $id := until (include "quipu.voterCount" . | int) -}}
{{ if $id }},{{ end }}{{ $id }}@{{ $.Release.Name }}-{{ $id }}.{{ include "quipu.domain" $ }}:9192
{{- end }}
{{- end }}

{{- define "quipu.scheme" -}}
{{ ternary "https" "http" .Values.security.enabled }}
{{- end }}

{{- define "quipu.registryUrl" -}}
{{ include "quipu.scheme" . }}://{{ .Release.Name }}-registry.{{ .Release.Namespace }}.svc:8081
{{- end }}
