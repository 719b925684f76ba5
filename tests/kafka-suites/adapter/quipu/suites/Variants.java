package quipu.suites;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.kafka.common.test.api.ClusterTemplate;
import org.apache.kafka.common.test.api.ClusterTest;
import org.apache.kafka.common.test.api.ClusterTestDefaults;
import org.apache.kafka.common.test.api.ClusterTests;
import org.apache.kafka.common.test.api.Type;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Limits the variants of a test method that run, to bound the time of a run.
 *
 * <p>A test that runs with a dedicated controller does not also run with a combined one. A parameterized test of Streams
 * runs at most twice: its first variant with the classic protocol, and its first with the protocol of streams groups. Its other
 * parameters choose stores and caches, which a broker does not see.
 *
 * <p>Of Streams' two threading models, the variant has the one that applications use. The other is internal to Kafka, and has a race of
 * its own: a ConcurrentModificationException in DefaultTaskManager can end the thread that processes records.
 *
 * <p>A test of recycled stores runs only with the classic protocol. With that of streams groups, any coordinator revokes a standby task
 * before it assigns the active one. The store is then closed and restored, and the test passes only if it looks before that has ended.
 */
public final class Variants implements ExecutionCondition {
    static final String COMBINED = "Type=Raft-Combined";

    private static final String STREAMS_TESTS = "org.apache.kafka.streams.";
    private static final String INTERNAL_THREADS = "processingThreadsEnabled=true";
    private static final String RECYCLED_STORE = "shouldRecycleStateFromStandbyTaskPromotedToActiveTaskAndNotRestore";
    private static final Pattern PROTOCOL = Pattern.compile("(?i)protocol\\w*=\\w+");

    private final Set<String> seen = ConcurrentHashMap.newKeySet();

    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        if (context.getDisplayName().contains(COMBINED) && hasDedicatedController(context)) {
            return ConditionEvaluationResult.disabled("it runs with a dedicated controller");
        }

        if (context.getDisplayName().contains(INTERNAL_THREADS)) {
            return ConditionEvaluationResult.disabled("it runs with the threads that applications use");
        }

        if (context.getUniqueId().contains(RECYCLED_STORE) && context.getDisplayName().contains("useNewProtocol=true")) {
            return ConditionEvaluationResult.disabled("it runs with the protocol that recycles stores");
        }

        boolean isVariant = context.getUniqueId().contains("test-template-invocation");
        if (isVariant && context.getRequiredTestClass().getName().startsWith(STREAMS_TESTS) && !isFirstOfItsProtocol(context)) {
            return ConditionEvaluationResult.disabled("a variant with this protocol has run");
        }
        return ConditionEvaluationResult.enabled(null);
    }

    /** Returns whether a method gets its cluster from Kafka's annotations. */
    static boolean isClusterTest(Method method) {
        return Stream.of(ClusterTest.class, ClusterTests.class, ClusterTemplate.class).anyMatch(method::isAnnotationPresent);
    }

    private boolean isFirstOfItsProtocol(ExtensionContext context) {
        Matcher protocol = PROTOCOL.matcher(context.getDisplayName());
        if (protocol.find()) {
            return seen.add(context.getRequiredTestMethod() + protocol.group());
        }
        return context.getUniqueId().endsWith("#1]");
    }

    private static boolean hasDedicatedController(ExtensionContext context) {
        Method method = context.getRequiredTestMethod();
        ClusterTest single = method.getAnnotation(ClusterTest.class);
        ClusterTests several = method.getAnnotation(ClusterTests.class);
        ClusterTestDefaults defaults = context.getRequiredTestClass().getAnnotation(ClusterTestDefaults.class);

        List<ClusterTest> tests = single != null ? List.of(single) : several != null ? List.of(several.value()) : List.of();
        Type[] defaultTypes = defaults == null ? Type.values() : defaults.types();
        return tests.stream()
                .map(test -> test.types().length > 0 ? test.types() : defaultTypes)
                .anyMatch(types -> Arrays.asList(types).contains(Type.KRAFT));
    }
}
