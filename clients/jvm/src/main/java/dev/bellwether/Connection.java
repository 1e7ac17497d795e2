package dev.bellwether;

import java.io.BufferedInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetSocketAddress;
import java.net.ProtocolException;
import java.net.Socket;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Locale;
import java.util.regex.Pattern;

/**
 * One HTTP connection. A plain channel can be interrupted, and shares no proxy, connection pool or thread with the
 * application, so the application cannot delay a renewal.
 */
final class Connection {
    /** The longest response lists 1,000 jobs. */
    private static final int RESPONSE_BYTES_MAX = 2 << 20;
    /** A firewall forgets an idle connection after minutes, and a request would then time out. */
    private static final Duration IDLE_TIME_MAX = Duration.ofSeconds(30);
    /** The last four bytes of a head. */
    private static final int EMPTY_LINE = 0x0d0a0d0a;

    private static final Pattern STATUS = Pattern.compile("http/1\\.[01] (\\d{3})");
    private static final Pattern LENGTH = Pattern.compile("\ncontent-length: *(\\d{1,9})");

    private final Socket socket;
    private final InputStream input;
    private Deadline reusableUntil = Deadline.after(IDLE_TIME_MAX);

    Connection(InetSocketAddress address, Duration timeout) throws IOException {
        socket = SocketChannel.open().socket();
        try {
            socket.connect(address, (int) timeout.toMillis());
            input = new BufferedInputStream(socket.getInputStream());
        } catch (IOException failure) {
            close();
            throw failure;
        }
    }

    /**
     * Closes the connection after any failure, so that a late response cannot pass for that of the next request.
     *
     * @throws ProtocolException if no sidecar would send this response
     */
    Response exchange(String request, Duration timeout) throws IOException {
        boolean staysOpen = false;
        try {
            socket.setSoTimeout((int) timeout.toMillis());
            var sent = Deadline.after(Duration.ZERO);
            socket.getOutputStream().write(request.getBytes(StandardCharsets.UTF_8));
            String head = readHead();
            int status = statusOf(head);
            var fields = Response.fieldsOf(status == 204 ? "" : readBody(head));
            staysOpen = head.startsWith("http/1.1") && !head.contains("\nconnection: close");
            reusableUntil = Deadline.after(IDLE_TIME_MAX);
            return new Response(sent, status, head.contains("\nretry-after:"), fields);
        } finally {
            if (!staysOpen) {
                close();
            }
        }
    }

    /** Returns the head in lower case, or as much of it as has arrived. */
    private String readHead() throws IOException {
        var head = new StringBuilder();
        int end = 0;
        for (int next; end != EMPTY_LINE && head.length() < RESPONSE_BYTES_MAX && (next = input.read()) >= 0; ) {
            head.append((char) next);
            end = end << Byte.SIZE | next;
        }
        return head.toString().toLowerCase(Locale.ROOT);
    }

    private static int statusOf(String head) throws IOException {
        var status = STATUS.matcher(head);
        if (head.length() == RESPONSE_BYTES_MAX || !status.lookingAt() && !status.hitEnd()) {
            throw new ProtocolException("it is not HTTP");
        }
        if (!head.endsWith("\r\n\r\n")) {
            throw cutOff();
        }
        return Integer.parseInt(status.group(1));
    }

    private String readBody(String head) throws IOException {
        var header = LENGTH.matcher(head);
        int length = header.find() ? Integer.parseInt(header.group(1)) : Integer.MAX_VALUE;
        if (length > RESPONSE_BYTES_MAX) {
            throw new ProtocolException("it is too long, or has no Content-Length");
        }
        byte[] body = input.readNBytes(length);
        if (body.length < length) {
            throw cutOff();
        }
        return new String(body, StandardCharsets.UTF_8);
    }

    private static EOFException cutOff() {
        return new EOFException("the connection was closed before the end of the response");
    }

    boolean isReusable() {
        return !socket.isClosed() && !reusableUntil.hasPassed();
    }

    void close() {
        try {
            socket.close();
        } catch (IOException harmless) {
            // The descriptor is released anyway.
        }
    }
}
