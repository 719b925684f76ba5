# Three brokers, the web console at http://localhost:9080, and a schema registry at http://localhost:8081.
# Clients on this machine use 127.0.0.1:9094, other containers quipu-1:9092 and http://registry:8081.
x-settings: &settings
  QUIPU_VOTERS: 1@quipu-1:9093,2@quipu-2:9093,3@quipu-3:9093
  QUIPU_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,HOST:PLAINTEXT

services:
  quipu-1:
    image: quipu
    ports: ["127.0.0.1:9094:9094", "127.0.0.1:9080:9080"]
    volumes: ["quipu_1_data:/var/lib/quipu"]
    environment:
      <<: *settings
      QUIPU_NODE_ID: "1"
      QUIPU_LISTEN: INSIDE://:9092,HOST://:9094
      QUIPU_ADVERTISE: INSIDE://quipu-1:9092,HOST://127.0.0.1:9094
      QUIPU_CONSOLE: ":9080"
      QUIPU_CONSOLE_SCHEMA_REGISTRY: http://registry:8081
      # These brokers have no logins. The port above is published only on this machine's loopback.
      QUIPU_CONSOLE_ALLOW_ANONYMOUS: "true"

  quipu-2:
    image: quipu
    ports: ["127.0.0.1:9095:9095"]
    volumes: ["quipu_2_data:/var/lib/quipu"]
    environment:
      <<: *settings
      QUIPU_NODE_ID: "2"
      QUIPU_LISTEN: INSIDE://:9092,HOST://:9095
      QUIPU_ADVERTISE: INSIDE://quipu-2:9092,HOST://127.0.0.1:9095

  quipu-3:
    image: quipu
    ports: ["127.0.0.1:9096:9096"]
    volumes: ["quipu_3_data:/var/lib/quipu"]
    environment:
      <<: *settings
      QUIPU_NODE_ID: "3"
      QUIPU_LISTEN: INSIDE://:9092,HOST://:9096
      QUIPU_ADVERTISE: INSIDE://quipu-3:9092,HOST://127.0.0.1:9096

  # With the variables of Confluent's image, the same image is a schema registry. It has no logins either.
  registry:
    image: quipu
    ports: ["127.0.0.1:8081:8081"]
    environment:
      SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS: quipu-1:9092,quipu-2:9092,quipu-3:9092

volumes:
  quipu_1_data:
  quipu_2_data:
  quipu_3_data:
