# Three brokers. Push the image to your registry, name it below, and run: kubectl apply -f kubernetes.yaml
# Clients in the cluster use quipu:9092. Pods beyond the third join as brokers without a vote.
# Before you remove pods, run `quipu cluster decommission` for their brokers.
# This file has no TLS, authentication or racks. For production, use the Helm chart: see guides/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: quipu
spec:
  clusterIP: None
  # Brokers must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: quipu}
  ports:
    - {name: kafka, port: 9092}
    - {name: peers, port: 9192}
    - {name: http, port: 9404}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quipu
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: quipu}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quipu
spec:
  serviceName: quipu
  replicas: 3
  # A new cluster forms once all voters run. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: quipu}
  template:
    metadata:
      labels: {app.kubernetes.io/name: quipu}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9404"}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app.kubernetes.io/name: quipu}
      containers:
        - name: quipu
          image: registry.example/quipu:1.1.0
          command:
            - sh
            - -c
            - |
              id=${POD##*-}
              # The address of a voter is in the list of voters.
              [ "$id" -lt 3 ] || export QUIPU_PEER_ADVERTISE="$POD.$DOMAIN:9192"
              exec quipu serve --node-id "$id"
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: DOMAIN, value: "quipu.$(NAMESPACE).svc"}
            - {name: QUIPU_ADVERTISE, value: "$(POD).$(DOMAIN):9092"}
            - {name: QUIPU_PEER_LISTEN, value: ":9192"}
            - name: QUIPU_CONTROLLER_QUORUM_VOTERS
              value: 0@quipu-0.$(DOMAIN):9192,1@quipu-1.$(DOMAIN):9192,2@quipu-2.$(DOMAIN):9192
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: peers, containerPort: 9192}
            - {name: http, containerPort: 9404}
          # A broker is live during recovery too, so it needs no startup probe.
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /health/ready, port: http}
            periodSeconds: 2
          resources:
            requests: {cpu: 250m, memory: 256Mi}
            limits: {memory: 2Gi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quipu}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
