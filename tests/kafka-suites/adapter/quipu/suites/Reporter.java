package quipu.suites;

import java.io.PrintStream;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/**
 * Tells run.py what the tests do, in lines whose fields are separated by tabs.
 *
 * <pre>
 * started  METHOD VARIANT
 * passed   METHOD VARIANT
 * failed   METHOD VARIANT MESSAGE
 * ignored  METHOD VARIANT           the test has run without Quipu, or has aborted itself
 * broken   MESSAGE                  the setup or the teardown of the class has failed
 * </pre>
 */
final class Reporter implements TestExecutionListener {
    private static final int LOG_LINES = 60;

    private final PrintStream events;
    private final Map<String, Integer> counts = new HashMap<>();
    private final Map<TestIdentifier, Start> starts = new HashMap<>();
    private final Start ofTheClass = new Start("1", System.nanoTime());

    private record Start(String variant, long nanos) {}

    Reporter(PrintStream events) {
        this.events = events;
    }

    @Override
    public synchronized void executionStarted(TestIdentifier test) {
        if (test.isTest()) {
            String method = method(test).orElseThrow().getMethodName();

            // The two types of clusters come in any order, so each has its own numbers.
            String type = test.getDisplayName().contains(Variants.COMBINED) ? "combined-" : "";
            String variant = type + counts.merge(type + method, 1, Integer::sum);
            starts.put(test, new Start(variant, System.nanoTime()));

            System.err.println("=== " + method + "[" + variant + "]: " + test.getDisplayName());
            report("started", method, variant);
        }
    }

    @Override
    public synchronized void executionFinished(TestIdentifier test, TestExecutionResult result) {
        Optional<MethodSource> source = method(test);
        Start start = starts.getOrDefault(test, ofTheClass);
        List<QuipuNode> nodes = Cluster.allNodes().stream().filter(node -> node.hasRunSince(start.nanos)).toList();

        if (result.getStatus() == TestExecutionResult.Status.FAILED) {
            String message = explain(result.getThrowable().orElseThrow(), nodes);
            source.ifPresentOrElse(
                    method -> report("failed", method.getMethodName(), start.variant, message),
                    () -> report("broken", message));
        } else if (test.isTest()) {
            boolean hasPassed = result.getStatus() == TestExecutionResult.Status.SUCCESSFUL && !nodes.isEmpty();
            report(hasPassed ? "passed" : "ignored", source.orElseThrow().getMethodName(), start.variant);
        }

        // Kafka's extension does not stop a cluster whose test has failed in its setup.
        if (test.isTest() && Variants.isClusterTest(source.orElseThrow().getJavaMethod())) {
            nodes.forEach(node -> node.stop(Duration.ZERO));
        }
    }

    /** Prints a failure with the brokers' logs, and returns it as one line. */
    private static String explain(Throwable failure, List<QuipuNode> nodes) {
        failure.printStackTrace();
        nodes.forEach(node -> System.err.println("--- node " + node.id() + "\n" + node.log(LOG_LINES)));

        Throwable root = failure;
        while (root.getCause() != null) {
            root = root.getCause();
        }
        return (root == failure ? failure.toString() : root + ", which caused " + failure).replaceAll("\\s+", " ");
    }

    private static Optional<MethodSource> method(TestIdentifier test) {
        return test.getSource().filter(MethodSource.class::isInstance).map(MethodSource.class::cast);
    }

    private void report(String... fields) {
        events.println(String.join("\t", fields));
    }
}
