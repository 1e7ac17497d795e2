package dev.bellwether;

import dev.bellwether.BellwetherException.Setting;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.ProtocolException;
import java.net.SocketTimeoutException;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Deque;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.regex.Pattern;

/** Sends requests to the sidecar. It reuses connections, because a new one costs as much as the request itself. */
final class Endpoint {
    static final String DEFAULT = "http://127.0.0.1:4040";
    /** The sidecar keeps 128 connections, and the application needs some too. */
    private static final int IDLE_MAX = 8;
    /** By address, because nobody closes a {@link Sidecar}. The deques have no lock for which a renewal could wait. */
    private static final Map<String, Deque<Connection>> IDLE = new ConcurrentHashMap<>();

    private static final Pattern ADDRESS = Pattern.compile("http://([-.\\w]+|\\[[\\p{XDigit}:.]+]):([1-9]\\d{0,4})/?");

    private final String host;
    private final int port;
    private final Deque<Connection> idle;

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
        idle = IDLE.computeIfAbsent(toString(), _ -> new ConcurrentLinkedDeque<>());
    }

    Response send(String route, Map<String, String> query, Duration timeout) throws IOException, InterruptedException {
        var target = new StringJoiner("&", route + "?", "");
        query.forEach((name, value) -> target.add(name + "=" + URLEncoder.encode(value, StandardCharsets.UTF_8)));
        String request = target + " HTTP/1.1\r\nHost: " + this + "\r\nContent-Length: 0\r\n\r\n";
        for (var reused = takeIdle(); ; reused = null) {
            try {
                var connection = reused != null ? reused : new Connection(new InetSocketAddress(host, port), timeout);
                var response = connection.exchange(request, timeout);
                keep(connection);
                return response;
            } catch (ProtocolException foreign) {
                throw notASidecar(foreign.getMessage());
            } catch (IOException failure) {
                if (Thread.interrupted()) {
                    throw new InterruptedException();
                }
                // The sidecar may have closed an idle connection. Every request may be repeated.
                if (reused == null || failure instanceof SocketTimeoutException) {
                    throw failure;
                }
            }
        }
    }

    /** Returns null if there is none. */
    private Connection takeIdle() {
        Connection connection;
        while ((connection = idle.pollFirst()) != null && !connection.isReusable()) {
            connection.close();
        }
        return connection;
    }

    private void keep(Connection connection) {
        if (connection.isReusable() && idle.size() < IDLE_MAX) {
            idle.addFirst(connection);
        } else {
            connection.close();
        }
    }

    Setting notASidecar(String why) {
        return new Setting("the response of " + this + " is not that of Bellwether 0.6.0 or newer: " + why
                + "; set BELLWETHER_API to the sidecar's --http, or upgrade the sidecar");
    }

    @Override
    public String toString() {
        return host + ":" + port;
    }
}
