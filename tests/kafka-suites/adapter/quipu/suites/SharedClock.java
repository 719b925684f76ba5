package quipu.suites;

import java.lang.reflect.Method;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/**
 * Lets the tests of stores in memory run alone, in classes whose other tests run side by side.
 *
 * <p>They compute the timestamps that they expect from a mock clock, which every test of the class advances.
 */
public final class SharedClock implements InvocationInterceptor {
    private final ReadWriteLock clock = new ReentrantReadWriteLock();

    @Override
    public void interceptTestMethod(Invocation<Void> test, ReflectiveInvocationContext<Method> call, ExtensionContext context)
            throws Throwable {
        Lock lock = call.getExecutable().getName().contains("InMemory") ? clock.writeLock() : clock.readLock();
        lock.lock();
        try {
            test.proceed();
        } finally {
            lock.unlock();
        }
    }
}
