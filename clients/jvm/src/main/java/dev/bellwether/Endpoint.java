package dev.bellwether;

import dev.bellwether.BellwetherException.Setting;
import java.io.EOFException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URLEncoder;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * Sends HTTP requests to the sidecar. A plain channel can be interrupted, and shares no proxy, connection pool or
 * thread with the application, so the application cannot delay a renewal. With HTTP/1.0, a response is never chunked.
 */
final class Endpoint {
    static final String DEFAULT = "http://127.0.0.1:4040";
    /** The longest response lists 1,000 jobs. */
    private static final int RESPONSE_BYTES_MAX = 2 << 20;

    private static final Pattern ADDRESS = Pattern.compile("http://([-.\\w]+|\\[[\\p{XDigit}:.]+]):([1-9]\\d{0,4})/?");
    private static final Pattern STATUS = Pattern.compile("HTTP/1\\.[01] (\\d{3})");
    private static final Pattern LENGTH = Pattern.compile("\ncontent-length: *(\\d{1,9})");

    private final String host;
    private final int port;

    /** Until a sidecar has responded, the address may be wrong. */
    volatile boolean hasResponded;

    Endpoint(String api) {
        var address = ADDRESS.matcher(api.strip());
        if (!address.matches() || Integer.parseInt(address.group(2)) > 0xffff) {
            // The message leaves the value out, because a URL can contain a password.
            throw new Setting("the sidecar's address (BELLWETHER_API or bellwether.api) is not valid; write it like "
                    + DEFAULT + ", because this library supports neither TLS nor Unix sockets");
        }
        host = address.group(1);
        port = Integer.parseInt(address.group(2));
    }

    Response send(String route, Map<String, String> query, Duration timeout) throws IOException, InterruptedException {
        String parameters = query.entrySet().stream()
                .map(it -> it.getKey() + "=" + URLEncoder.encode(it.getValue(), StandardCharsets.UTF_8))
                .collect(Collectors.joining("&"));
        String request = route + "?" + parameters + " HTTP/1.0\r\nHost: " + this + "\r\nContent-Length: 0\r\n\r\n";
        try (var channel = SocketChannel.open()) {
            var socket = channel.socket();
            socket.setSoTimeout((int) timeout.toMillis());
            socket.connect(new InetSocketAddress(host, port), (int) timeout.toMillis());
            var sent = Deadline.after(Duration.ZERO);
            socket.getOutputStream().write(request.getBytes(StandardCharsets.UTF_8));
            return parse(sent, socket.getInputStream().readNBytes(RESPONSE_BYTES_MAX));
        } catch (IOException failure) {
            if (Thread.interrupted()) {
                throw new InterruptedException();
            }
            throw failure;
        }
    }

    private Response parse(Deadline sent, byte[] bytes) throws EOFException {
        String[] parts = new String(bytes, StandardCharsets.UTF_8).split("\r\n\r\n", 2);
        var status = STATUS.matcher(parts[0]);
        if (bytes.length == RESPONSE_BYTES_MAX || !status.lookingAt() && !status.hitEnd()) {
            throw notASidecar("it is too long, or is not HTTP");
        }
        String head = parts[0].toLowerCase(Locale.ROOT) + "\r\n\r\n";
        var length = LENGTH.matcher(head);
        if (parts.length < 2 || length.find() && bytes.length < head.length() + Integer.parseInt(length.group(1))) {
            throw new EOFException("the connection was closed before the end of the response");
        }
        return new Response(
                sent, Integer.parseInt(status.group(1)), head.contains("\nretry-after:"), Response.fieldsOf(parts[1]));
    }

    Setting notASidecar(String why) {
        return new Setting("the response of " + this + " is not that of Bellwether 0.3.0 or newer: " + why
                + "; set BELLWETHER_API to the sidecar's --http, or upgrade the sidecar");
    }

    @Override
    public String toString() {
        return host + ":" + port;
    }
}
