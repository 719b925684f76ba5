package quipu.suites;

import org.apache.kafka.common.security.auth.SecurityProtocol;

/**
 * A listener of a broker.
 *
 * @param port the port that clients connect to
 * @param brokerPort the port that Quipu binds; it differs only behind a {@link Relay}
 * @param user the user that the relay logs in as, or null without a relay
 */
record Listener(String name, SecurityProtocol protocol, int port, int brokerPort, String user) {
    boolean hasRelay() {
        return user != null;
    }
}
