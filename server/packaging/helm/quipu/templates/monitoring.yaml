{{- /* Each release has a job of its own, so that the alerts do not add up two clusters. */}}
{{- $job := printf "%s/%s" .Release.Namespace .Release.Name }}
{{- if .Values.metrics.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "quipu.metadata" (list . "" "broker") | nindent 2 }}
    {{- with .Values.metrics.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "quipu.selector" (list . "broker") | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.metrics.alerts }}
{{- $rules := .Files.Get "files/prometheus-alerts.yaml" | replace `job="quipu"` (printf "job=%q" $job) | fromYaml }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "quipu.metadata" (list . "" "broker") | nindent 2 }}
    {{- with .Values.metrics.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    {{- $rules.groups | required "files/prometheus-alerts.yaml has no rules: it must be a link to docs/prometheus-alerts.yaml" | toYaml | nindent 4 }}
{{- end }}
