package quipu.suites;

import java.io.Closeable;
import java.io.IOException;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.kafka.common.utils.Utils;

/**
 * A plain-text port on which every client is one user.
 *
 * <p>Kafka's tests of ACLs get this from a principal builder, which Quipu cannot load. The relay logs in to a SASL listener, and
 * then copies the bytes of both directions unchanged.
 */
final class Relay {
    /**
     * How long a new connection waits. A consumer's thread looks for the coordinator as soon as it can. Tests that expect a topic's
     * denial before the group's need the time to assign their partitions first.
     */
    private static final long CONNECT_MS = 100;

    private final ServerSocket server;
    private final Thread acceptor;
    private final List<Closeable> sockets = new CopyOnWriteArrayList<>();
    private final List<Thread> copiers = new CopyOnWriteArrayList<>();

    Relay(Listener listener) throws IOException {
        server = Ports.listen(listener.port());
        acceptor = start(() -> accept(listener));
    }

    private void accept(Listener listener) {
        while (!server.isClosed()) {
            Socket client = null;
            try {
                client = server.accept();
                client.setTcpNoDelay(true);
                connect(client, new Connection(listener.brokerPort(), listener.user()).socket);
            } catch (IOException e) {
                Utils.closeQuietly(client, "client");
            }
        }
    }

    private void connect(Socket client, Socket broker) throws IOException {
        broker.setSoTimeout(0);
        sockets.addAll(List.of(client, broker));
        copiers.add(start(() -> {
            Utils.sleep(CONNECT_MS);
            copy(client, broker);
        }));
        copiers.add(start(() -> copy(broker, client)));
    }

    private static void copy(Socket from, Socket to) {
        try (from; to) {
            from.getInputStream().transferTo(to.getOutputStream());
        } catch (IOException e) {
            // The other direction has closed both sockets.
        }
    }

    private static Thread start(Runnable work) {
        Thread thread = new Thread(work, "relay");
        thread.setDaemon(true);
        thread.start();
        return thread;
    }

    /** Closes all connections, and waits for the threads: the tests would report them as leaks. */
    void close() throws InterruptedException {
        Utils.closeQuietly(server, "relay");
        acceptor.join();

        sockets.forEach(socket -> Utils.closeQuietly(socket, "connection"));
        for (Thread copier : copiers) {
            copier.join();
        }
    }
}
