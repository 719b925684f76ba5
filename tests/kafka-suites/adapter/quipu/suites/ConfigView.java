package quipu.suites;

import java.util.List;
import java.util.Properties;
import java.util.Set;
import java.util.function.Predicate;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.message.DescribeConfigsRequestData.DescribeConfigsResource;
import org.apache.kafka.common.message.DescribeConfigsResponseData;
import org.apache.kafka.common.requests.DescribeConfigsResponse.ConfigSource;

/** The configs that one broker knows, from DescribeConfigs. */
record ConfigView(QuipuNode node) {
    private static final Set<ConfigSource> DYNAMIC = Set.of(
            ConfigSource.TOPIC_CONFIG,
            ConfigSource.GROUP_CONFIG,
            ConfigSource.DYNAMIC_BROKER_CONFIG,
            ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG);

    /** Returns all configs of a resource that have a value. */
    Properties all(ConfigResource.Type type, String name) {
        return describe(type, name, source -> true);
    }

    /** Returns the configs that were set at run time. */
    Properties overrides(ConfigResource.Type type, String name) {
        return describe(type, name, DYNAMIC::contains);
    }

    private Properties describe(ConfigResource.Type type, String name, Predicate<ConfigSource> isWanted) {
        var resource = new DescribeConfigsResource().setResourceType(type.id()).setResourceName(name).setConfigurationKeys(null);
        var request = new DescribeConfigsRequestData().setResources(List.of(resource));
        var response = node.ask(request, DescribeConfigsResponseData.class);

        Properties properties = new Properties();
        for (var config : response.results().get(0).configs()) {
            if (config.value() != null && isWanted.test(ConfigSource.forId(config.configSource()))) {
                properties.put(config.name(), config.value());
            }
        }
        return properties;
    }
}
