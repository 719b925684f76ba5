# Three brokers, written for Bitnami's image of Kafka. Only `image:` is Quipu's.
# Clients on this machine use 127.0.0.1:9094, other containers kafka-0:9092.
x-broker: &broker
  image: quipu

x-settings: &settings
  KAFKA_ENABLE_KRAFT: "yes"
  ALLOW_PLAINTEXT_LISTENER: "yes"
  KAFKA_KRAFT_CLUSTER_ID: practicum
  KAFKA_CFG_PROCESS_ROLES: broker,controller
  KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka-0:9093,1@kafka-1:9093,2@kafka-2:9093
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT
  KAFKA_CFG_AUTO_CREATE_TOPICS_ENABLE: "false"

services:
  kafka-0:
    <<: *broker
    ports: ["127.0.0.1:9094:9094"]
    volumes: ["kafka_0_data:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: "0"
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9094
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka-0:9092,EXTERNAL://127.0.0.1:9094

  kafka-1:
    <<: *broker
    ports: ["127.0.0.1:9095:9095"]
    volumes: ["kafka_1_data:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: "1"
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9095
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka-1:9092,EXTERNAL://127.0.0.1:9095

  kafka-2:
    <<: *broker
    ports: ["127.0.0.1:9096:9096"]
    volumes: ["kafka_2_data:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: "2"
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9096
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka-2:9092,EXTERNAL://127.0.0.1:9096

volumes:
  kafka_0_data:
  kafka_1_data:
  kafka_2_data:
