package quipu.suites;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslAuthenticateResponseData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;

/** A blocking connection to a broker. Kafka's clients would start threads, which its tests report as leaks. */
final class Connection implements AutoCloseable {
    /** The password of every user that the adapter adds. */
    static final String PASSWORD = "adapter-secret";

    private static final int TIMEOUT_MS = 30_000;

    final Socket socket;

    /** Connects to a port of this machine, and logs in with SASL/PLAIN. */
    Connection(int port, String user) throws IOException {
        socket = new Socket(InetAddress.getLoopbackAddress(), port);
        try {
            socket.setTcpNoDelay(true);
            socket.setSoTimeout(TIMEOUT_MS);
            logIn(user);
        } catch (IOException e) {
            socket.close();
            throw e;
        }
    }

    private void logIn(String user) throws IOException {
        send(new SaslHandshakeRequestData().setMechanism("PLAIN"));

        byte[] token = ("\0" + user + "\0" + PASSWORD).getBytes(StandardCharsets.UTF_8);
        var response = (SaslAuthenticateResponseData) send(new SaslAuthenticateRequestData().setAuthBytes(token));
        if (response.errorCode() != 0) {
            throw new IOException("the login of " + user + " failed: " + response.errorMessage());
        }
    }

    /** Sends a request in its newest released version, and returns the response. */
    ApiMessage send(ApiMessage request) throws IOException {
        ApiKeys api = ApiKeys.forId(request.apiKey());
        RequestHeader header = new RequestHeader(api, api.latestVersion(false), "adapter", 0);
        ByteBuffer message = RequestUtils.serialize(header.data(), header.headerVersion(), request, header.apiVersion());

        ByteBuffer frame = ByteBuffer.allocate(Integer.BYTES + message.remaining());
        socket.getOutputStream().write(frame.putInt(message.remaining()).put(message).array());

        DataInputStream input = new DataInputStream(socket.getInputStream());
        byte[] response = new byte[input.readInt()];
        input.readFully(response);
        return AbstractResponse.parseResponse(ByteBuffer.wrap(response), header).data();
    }

    @Override
    public void close() throws IOException {
        socket.close();
    }
}
