{{/* The config files of the brokers and of their clients. */}}

{{/* The same for all brokers and for any number of them, so that scaling restarts none. */}}
{{- define "quipu.serverProperties" -}}
{{- $fixed := dict "log.dirs" "/var/lib/quipu" "quipu.voters" (include "quipu.voters" .) }}
{{- if .Values.security.enabled }}
{{- $fixed = merge $fixed (dict
  "quipu.peer.tls" "require"
  "ssl.keystore.location" "/etc/quipu/tls/tls-combined.pem"
  "ssl.truststore.location" "/etc/quipu/tls/ca.crt"
  "sasl.enabled.mechanisms" "SCRAM-SHA-512"
  "quipu.scram.initial.users" "SCRAM-SHA-512=[name=admin,password=${directory:/etc/quipu/users:admin}]"
  "authorizer.class.name" "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
  "super.users" "User:admin"
) }}
{{- end }}
{{- with .Values.remoteStorage }}
{{- if .enabled }}
{{- $fixed = merge $fixed (dict "quipu.remote.storage.url" .url "quipu.remote.upload.interval.ms" .uploadIntervalMs) }}
{{- if .endpoint }}{{ $_ := set $fixed "quipu.remote.s3.endpoint" .endpoint }}{{ end }}
{{- if .region }}{{ $_ := set $fixed "quipu.remote.s3.region" .region }}{{ end }}
{{- end }}
{{- end }}

{{- $ofEachPod := list "node.id" "broker.id" "broker.rack" "log.dir" "listeners" "advertised.listeners" "quipu.join"
  "quipu.peer.listen" "quipu.peer.advertised" "quipu.http.listen" "quipu.http.tls" "process.roles" }}
{{- range keys .Values.config }}
{{- if or (hasKey $fixed .) (has . $ofEachPod) }}
{{- fail (printf "config: the chart decides %s; remove it from config" .) }}
{{- end }}
{{- end }}

{{- /* toJson keeps Helm from printing a large number as 6.048e+08. */}}
{{- range $name, $value := mergeOverwrite (dict) .Values.config $fixed }}
{{ $name }}={{ kindIs "string" $value | ternary $value (toJson $value) }}
{{- end }}
{{- end }}

{{/* The properties of a client. Takes (list $ "user"). Without a user, the console asks each visitor for a password. */}}
{{- define "quipu.clientProperties" -}}
{{- $user := last . -}}
client.id=quipu-{{ $user | default "console" }}
{{- if (first .).Values.security.enabled }}
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=/etc/quipu/tls/ca.crt
sasl.mechanism=SCRAM-SHA-512
{{- if $user }}
sasl.username={{ $user }}
sasl.password=${directory:/etc/quipu/users:{{ $user }}}
config.providers=directory
config.providers.directory.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
{{- end }}
{{- end }}
{{- end }}

{{/* The properties with which a client reaches the schema registry. Kafka's scripts refuse them. */}}
{{- define "quipu.schemaProperties" -}}
{{- if .Values.registry.enabled -}}
schema.registry.url={{ include "quipu.registryUrl" . }}
{{- if .Values.security.enabled }}
schema.registry.ssl.truststore.type=PEM
schema.registry.ssl.truststore.location=/etc/quipu/tls/ca.crt
basic.auth.credentials.source=SASL_INHERIT
{{- end }}
{{- end }}
{{- end }}
