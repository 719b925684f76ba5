package quipu.suites;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.Arrays;

/** The ports that run.py has reserved for this JVM. */
final class Ports {
    private static final int[] RESERVED =
            Arrays.stream(System.getProperty("suites.ports").split(",")).mapToInt(Integer::parseInt).toArray();

    private static int next;

    private Ports() {}

    /** Returns a free port. Ports are used in turn, so that a client that a test leaves open misses the next cluster. */
    static synchronized int take() {
        for (int attempt = 0; attempt < RESERVED.length; attempt++) {
            int port = RESERVED[next++ % RESERVED.length];
            try (ServerSocket probe = listen(port)) {
                return probe.getLocalPort();
            } catch (IOException e) {
                // A cluster of an earlier test still runs there.
            }
        }
        throw new IllegalStateException("all reserved ports are in use");
    }

    static ServerSocket listen(int port) throws IOException {
        return new ServerSocket(port, 100, InetAddress.getLoopbackAddress());
    }

    static boolean accepts(int port) {
        try (Socket probe = new Socket(InetAddress.getLoopbackAddress(), port)) {
            return probe.isConnected();
        } catch (IOException e) {
            return false;
        }
    }
}
