{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "quipu.metadata" (list . "" "broker") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quipu
      app.kubernetes.io/instance: {{ quote .Release.Name }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9092}, {port: 9080}, {port: 8081}]
      {{- if not .Values.security.enabled }}
      # Without authentication, only the pods of this namespace may connect.
      from: [{podSelector: {}}]
      {{- end }}
    - ports: [{port: 9192}]
      from:
        - podSelector:
            matchLabels:
              {{- include "quipu.selector" (list . "broker") | nindent 14 }}
    # The HTTP endpoint shows the names of topics and groups without authentication.
    - ports: [{port: 9404}]
      from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: {{ quote .Values.metrics.namespace }}}
{{- end }}
