apiVersion: v2
name: quipu
description: A replicated commit log that speaks Apache Kafka's protocol
type: application
version: 1.1.0
appVersion: "1.1.0"
# The first release with persistentVolumeClaimRetentionPolicy on by default.
kubeVersion: ">=1.27.0-0"
