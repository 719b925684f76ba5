package quipu.suites;

import java.io.File;
import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Runs methods of one test class. The arguments are the class and the methods. */
public final class Runner {
    /**
     * The classes of Streams whose tests run side by side. They have their own topics, and most of them restart an application,
     * which then waits 45 s for the session of the old one to expire.
     */
    private static final Set<String> SIDE_BY_SIDE = Set.of(
            "HeadersStoreUpgradeIntegrationTest",
            "SessionsStoreWithHeadersTest",
            "TimeWindowedKStreamIntegrationTest",
            "TimestampedKeyValueStoreWithHeadersTest",
            "TimestampedStoreUpgradeIntegrationTest",
            "TimestampedWindowStoreWithHeadersTest",
            "VersionedKeyValueStoreIntegrationTest");

    private static final Map<String, String> PARALLEL = Map.of(
            "junit.jupiter.execution.parallel.enabled", "true",
            "junit.jupiter.execution.parallel.mode.default", "concurrent",
            "junit.jupiter.execution.parallel.config.strategy", "fixed",
            "junit.jupiter.execution.parallel.config.fixed.parallelism", "13");

    private Runner() {}

    public static void main(String[] arguments) {
        PrintStream events = System.out;
        System.setOut(System.err);
        new Thread(Runner::endWithParent, "parent-watch").start();
        narrowScanForPlugIns();

        // This class checks that other keys are not trusted.
        if (!arguments[0].endsWith(".DynamicBrokerReconfigurationTest")) {
            KeyPool.install();
        }

        List<String> methods = Arrays.asList(arguments).subList(1, arguments.length);
        PostDiscoveryFilter isChosen = test -> FilterResult.includedIf(
                !(test.getSource().orElse(null) instanceof MethodSource source) || methods.contains(source.getMethodName()));

        var request = LauncherDiscoveryRequestBuilder.request()
                .selectors(DiscoverySelectors.selectClass(arguments[0]))
                .filters(isChosen)
                .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
                .configurationParameter("junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}")
                .configurationParameters(SIDE_BY_SIDE.contains(arguments[0].replaceAll(".*\\.", "")) ? PARALLEL : Map.of())
                .build();

        try {
            LauncherFactory.create().execute(request, new Reporter(events));
            events.println("done");
        } catch (RuntimeException | LinkageError e) {
            e.printStackTrace();
        }
        end();
    }

    /** Hides most jars from Connect, whose workers scan the class path at each start. The JVM has read the property already. */
    private static void narrowScanForPlugIns() {
        String jars = Arrays.stream(System.getProperty("java.class.path").split(File.pathSeparator))
                .filter(path -> new File(path).getName().matches("connect-.*|slf4j-api-.*|kafka-clients-[0-9.]+jar"))
                .collect(Collectors.joining(File.pathSeparator));
        System.setProperty("java.class.path", jars);
    }

    /** Waits for the end of the standard input, which comes even if run.py is killed. */
    private static void endWithParent() {
        try {
            System.in.transferTo(OutputStream.nullOutputStream());
        } catch (IOException e) {
            e.printStackTrace();
        }
        end();
    }

    /** Ends all brokers and the JVM, without waiting for threads that tests have left. */
    private static void end() {
        ProcessHandle.current().descendants().forEach(ProcessHandle::destroyForcibly);
        Runtime.getRuntime().halt(0);
    }
}
