package quipu.suites;

import java.lang.reflect.Method;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/**
 * Lets the threads of a test's executors end before Kafka looks for leaked threads.
 *
 * <p>An executor reports its termination from its last thread, which is then still alive. A thread that stays is still reported.
 */
public final class EndingThreads implements InvocationInterceptor {
    private static final String OF_AN_EXECUTOR = "pool-";
    private static final long PATIENCE_MS = 1_000;

    @Override
    public void interceptAfterEachMethod(Invocation<Void> invocation, ReflectiveInvocationContext<Method> method, ExtensionContext context)
            throws Throwable {
        invocation.proceed();
        if (!Variants.isClusterTest(context.getRequiredTestMethod())) {
            return;
        }

        for (Thread thread : Thread.getAllStackTraces().keySet()) {
            if (thread.getName().startsWith(OF_AN_EXECUTOR)) {
                thread.join(PATIENCE_MS);
            }
        }
    }
}
