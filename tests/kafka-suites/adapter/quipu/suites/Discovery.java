package quipu.suites;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Prints the class and the name of each test method in a jar that may start a broker. The jars also have unit tests. */
public final class Discovery {
    /** A class starts brokers if it or a superclass uses a class with one of these names. */
    private static final List<String> HARNESSES = List.of(
            "/ClusterInstance", "/KafkaClusterTestKit", "/QuorumTestHarness", "/EmbeddedKafkaCluster", "/EmbeddedConnect");

    private Discovery() {}

    public static void main(String[] arguments) throws IOException {
        try (JarFile jar = new JarFile(arguments[0])) {
            jar.stream()
                    .map(JarEntry::getName)
                    .filter(name -> name.endsWith(".class") && !name.contains("$"))
                    .map(name -> name.substring(0, name.lastIndexOf('.')).replace('/', '.'))
                    .sorted()
                    .forEach(Discovery::print);
        }
    }

    private static void print(String name) {
        try {
            Class<?> type = Class.forName(name, false, Discovery.class.getClassLoader());
            if (uses(type, HARNESSES)) {
                methods(type).forEach(method -> System.out.println(name + " " + method));
            }
        } catch (ClassNotFoundException | LinkageError e) {
            System.err.println(name + " cannot be loaded: " + e);
        }
    }

    private static boolean uses(Class<?> type, List<String> classes) {
        if (type == null || type == Object.class) {
            return false;
        }

        try (InputStream code = type.getResourceAsStream("/" + type.getName().replace('.', '/') + ".class")) {
            String names = new String(code.readAllBytes(), StandardCharsets.ISO_8859_1);
            return classes.stream().anyMatch(names::contains) || uses(type.getSuperclass(), classes);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private static List<String> methods(Class<?> type) {
        // Beside methods that get a cluster from an annotation, the others are unit tests, unless they build clusters.
        boolean hasClusterTests = Arrays.stream(type.getDeclaredMethods()).anyMatch(Variants::isClusterTest);
        boolean hasOwnClusters = !hasClusterTests || uses(type, List.of("/KafkaClusterTestKit"));

        TestPlan plan = LauncherFactory.create()
                .discover(LauncherDiscoveryRequestBuilder.request().selectors(DiscoverySelectors.selectClass(type)).build());
        return plan.getRoots().stream()
                .flatMap(root -> plan.getDescendants(root).stream())
                .flatMap(test -> test.getSource().stream())
                .filter(MethodSource.class::isInstance)
                .map(source -> ((MethodSource) source).getJavaMethod())
                .filter(method -> hasOwnClusters || Variants.isClusterTest(method))
                .map(Method::getName)
                .distinct()
                .toList();
    }
}
