package quipu.suites;

/**
 * The failure of a test that reaches into the JVM broker for something that no request tells.
 *
 * <p>It is no exception and no assertion error, because Kafka's tests would retry those until they time out.
 */
public final class InsidesError extends Error {
    private static final long serialVersionUID = 1;

    public InsidesError(String member) {
        super("the test needs " + member + " of the JVM broker");
    }
}
