package dev.bellwether;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A response of the sidecar, with the strings, numbers and booleans at the top level of its JSON body. */
record Response(Deadline sent, int status, boolean hasRetryAfter, Map<String, String> fields) {
    private static final String STRING = "\"((?:[^\"\\\\]++|\\\\.)*+)\"";
    /** A bracket, or a string with the plain value that follows it if it is a key. */
    private static final Pattern TOKEN =
            Pattern.compile("[\\[\\]{}]|" + STRING + "(?:\\s*:\\s*(?:" + STRING + "|([-+.\\w]+)))?");

    private static final Pattern ESCAPE = Pattern.compile("\\\\(?:u(\\p{XDigit}{4})|[bfnrt\"\\\\])");

    static Map<String, String> fieldsOf(String json) {
        var fields = new HashMap<String, String>();
        int depth = 0;
        for (var token = TOKEN.matcher(json); token.find(); ) {
            if (token.group(1) == null) {
                depth += "[{".contains(token.group()) ? 1 : -1;
            } else if (depth == 1 && token.group(2) != null) {
                fields.put(token.group(1), unescape(token.group(2)));
            } else if (depth == 1 && token.group(3) != null && !token.group(3).equals("null")) {
                fields.put(token.group(1), token.group(3));
            }
        }
        return fields;
    }

    private static String unescape(String text) {
        return ESCAPE.matcher(text).replaceAll(escape -> {
            String code = escape.group(1);
            return Matcher.quoteReplacement(
                    code == null ? escape.group().translateEscapes() : Character.toString(Integer.parseInt(code, 16)));
        });
    }

    boolean has(String field) {
        return fields.containsKey(field);
    }

    String text(String field) {
        return fields.getOrDefault(field, "");
    }

    long number(String field) {
        return Long.parseUnsignedLong(fields.getOrDefault(field, "0"));
    }

    /** The validity counts from the request, because the response may have been delayed on its way. */
    Grant grant(String validity) {
        return new Grant(sent.plus(Duration.ofMillis(number("waited_ms"))), Duration.ofMillis(number(validity)));
    }
}
