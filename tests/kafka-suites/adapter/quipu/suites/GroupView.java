package quipu.suites;

import java.util.Optional;
import java.util.Properties;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.coordinator.group.GroupConfig;

/** The methods of Kafka's group coordinator and of its manager of group configs that tell configs. */
public record GroupView(QuipuNode node, KafkaConfig config) {
    /** Returns the configs with which a test creates the offsets topic itself. */
    public Properties groupMetadataTopicConfigs() {
        Properties properties = new Properties();
        properties.put("cleanup.policy", "compact");
        properties.put("compression.type", "producer");
        properties.put("segment.bytes", config.getInt("offsets.topic.segment.bytes").toString());
        return properties;
    }

    /** Returns the configs of a group, if any was set for it. */
    public Optional<GroupConfig> groupConfig(String group) {
        ConfigView configs = new ConfigView(node);
        if (configs.overrides(ConfigResource.Type.GROUP, group).isEmpty()) {
            return Optional.empty();
        }
        return Optional.of(new GroupConfig(configs.all(ConfigResource.Type.GROUP, group)));
    }
}
