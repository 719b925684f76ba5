package quipu.suites;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.Arrays;

/** Some of the ports that run.py has reserved for this JVM. */
final class Ports {
    private static final int[] RESERVED =
            Arrays.stream(System.getProperty("suites.ports").split(",")).mapToInt(Integer::parseInt).toArray();

    /** A node keeps its port between nodes from one test to the next, so no listener may get that port meanwhile. */
    private static final Ports OF_PEERS = new Ports(0, RESERVED.length / 4);
    private static final Ports OF_LISTENERS = new Ports(RESERVED.length / 4, RESERVED.length);

    private final int[] ports;
    private int next;

    private Ports(int from, int to) {
        ports = Arrays.copyOfRange(RESERVED, from, to);
    }

    /** Returns a free port for a listener. */
    static int take() {
        return OF_LISTENERS.nextFree();
    }

    /** Returns a free port for the traffic between nodes. */
    static int takeForPeers() {
        return OF_PEERS.nextFree();
    }

    /** Ports are used in turn, so that a client that a test leaves open misses the next cluster. */
    private synchronized int nextFree() {
        for (int attempt = 0; attempt < ports.length; attempt++) {
            int port = ports[next++ % ports.length];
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
