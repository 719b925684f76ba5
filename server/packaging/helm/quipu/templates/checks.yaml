{{- /* Refuses what values.schema.json cannot express, or cannot explain. This file renders nothing. */}}

{{- /* A shortened name could be that of another release, and would then get its volumes. */}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" .Release.Name) }}
{{- fail "the release's name becomes that of a StatefulSet and a Service: begin with a letter, and use at most 52 characters and no dots" }}
{{- end }}

{{- with .Values }}
{{- if not .image.repository }}
{{- fail "set image.repository to the repository to which you have pushed Quipu's image" }}
{{- end }}

{{- if and (ne (int .replicas) 1) (lt (int .replicas) (int .voters)) }}
{{- fail (printf "replicas is %v, but the cluster has %v voters: set at least as many replicas, or 1 to install a trial" .replicas .voters) }}
{{- end }}

{{- if .security.enabled }}
{{- if not (and .security.tlsSecret .security.usersSecret) }}
{{- fail "set security.tlsSecret and security.usersSecret, or security.enabled=false for a cluster without TLS and authentication" }}
{{- end }}
{{- range $name, $part := pick . "console" "registry" }}
{{- if and $part.enabled (not $part.tlsSecret) }}
{{- fail (printf "set %s.tlsSecret: users send their passwords to the %s" $name $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- if .remoteStorage.enabled }}
{{- if not .remoteStorage.url }}
{{- fail "set remoteStorage.url, or remoteStorage.enabled=false for a cluster without a restore point" }}
{{- end }}
{{- if not (or .remoteStorage.secret .serviceAccountName (hasKey .config "quipu.remote.s3.instance.credentials")) }}
{{- fail "set remoteStorage.secret, or a serviceAccountName whose web identity may use the bucket" }}
{{- end }}
{{- end }}

{{- if and .metrics.alerts (not .metrics.podMonitor) }}
{{- fail "metrics.alerts needs metrics.podMonitor=true: the rules select the job that the PodMonitor names" }}
{{- end }}
{{- end }}
