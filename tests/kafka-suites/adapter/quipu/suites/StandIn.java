package quipu.suites;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import org.mockito.MockMakers;
import org.mockito.MockSettings;
import org.mockito.Mockito;
import org.mockito.invocation.InvocationOnMock;

/** Makes objects of the JVM broker's classes without running their constructors. */
public final class StandIn {
    private StandIn() {}

    /**
     * Returns an object of {@code type} that passes each call to the method of {@code view} with the same name and parameters.
     * Any other call throws an {@link InsidesError}.
     */
    public static <T> T of(Class<T> type, Object view) {
        // Subclasses are quicker to make, but a final class has none.
        String maker = Modifier.isFinal(type.getModifiers()) ? MockMakers.INLINE : MockMakers.SUBCLASS;
        MockSettings settings = Mockito.withSettings().mockMaker(maker).stubOnly();
        return Mockito.mock(type, settings.defaultAnswer(call -> answer(type, view, call)));
    }

    private static Object answer(Class<?> type, Object view, InvocationOnMock call) throws Throwable {
        String name = call.getMethod().getName();

        // Scala computes the default value of a parameter with a method of such a name.
        if (name.contains("$default$")) {
            return call.callRealMethod();
        }

        try {
            Method method = view.getClass().getMethod(name, call.getMethod().getParameterTypes());
            method.setAccessible(true);
            return method.invoke(view, call.getRawArguments());
        } catch (NoSuchMethodException e) {
            throw new InsidesError(type.getSimpleName() + "." + name);
        } catch (InvocationTargetException e) {
            throw e.getCause();
        }
    }
}
