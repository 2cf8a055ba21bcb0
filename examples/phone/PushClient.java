import java.io.IOException;
import java.util.concurrent.*;
import okhttp3.*;
import org.json.JSONObject;

/** Receives one user's messages over a WebSocket. It needs OkHttp and org.json. */
public abstract class PushClient {
    /** Fetches a token from your back end, before each connection. */
    protected abstract String token() throws IOException;
    /** Handles a message. If this throws, the message arrives again, and later messages wait. */
    protected abstract void handleMessage(JSONObject message) throws Exception;
    /** Reloads your state, because messages may be missing. */
    protected abstract void handleGap() throws Exception;
    /** Reports why there is no connection. The client tries again by itself. */
    protected abstract void offline(String reason);

    /** The position after the last handled frame. Save it to resume after a restart of the app. */
    public volatile String position = "";
    /** After this many failures in a row, a message is replaced by a gap. A node parks most stored messages sooner. */
    private static final int ATTEMPTS_MAX = 20;
    private int attempts;
    private final OkHttpClient http = new OkHttpClient.Builder().pingInterval(25, TimeUnit.SECONDS).build();

    /** Blocks until a back end disconnects or bans the user, and returns the close code. Interrupt the thread to stop. */
    public int run(String url) throws InterruptedException {
        int failures = 0;
        while (true) {
            long start = System.nanoTime();
            try {
                int code = connect(url);
                if (code == 4001) return code;
                offline("close code " + code);
            } catch (IOException | ExecutionException e) {
                offline(e.toString()); // the network, a proxy or a handler has failed
            }
            if (System.nanoTime() - start > TimeUnit.SECONDS.toNanos(30)) failures = 0;
            Thread.sleep((long) (Math.random() * Math.min(30_000, 1000 * Math.pow(2, failures))));
            failures++;
        }
    }

    private int connect(String url) throws IOException, ExecutionException, InterruptedException {
        // With the token in a subprotocol, the node refuses with a close code, so an HTTP error is an outage.
        Request request = new Request.Builder().url(url + "?resume=1&last=" + position)
                .header("Sec-WebSocket-Protocol", "push.v1, push.token." + token()).build();
        CompletableFuture<Integer> closed = new CompletableFuture<>();
        WebSocket socket = http.newWebSocket(request, new WebSocketListener() {
            @Override public void onMessage(WebSocket ws, String text) {
                try {
                    if (!closed.isDone()) receive(new JSONObject(text));
                } catch (Exception e) {
                    closed.completeExceptionally(e);
                }
            }
            @Override public void onClosing(WebSocket ws, int code, String reason) { closed.complete(code); }
            @Override public void onFailure(WebSocket ws, Throwable e, Response r) { closed.completeExceptionally(e); }
        });
        try {
            String acknowledged = position;
            while (!closed.isDone()) {
                Thread.sleep(250); // one acknowledgement covers all earlier messages
                if (position.equals(acknowledged)) continue;
                acknowledged = position;
                socket.send("{\"type\":\"ack\",\"pos\":" + JSONObject.quote(acknowledged) + "}");
            }
            return closed.get();
        } finally {
            socket.cancel();
        }
    }

    private synchronized void receive(JSONObject frame) throws Exception {
        boolean isMessage = !frame.has("type");
        if (isMessage && ++attempts <= ATTEMPTS_MAX) handleMessage(frame);
        else if (isMessage || frame.optString("type").equals("gap")) handleGap();
        if (isMessage || frame.optString("reason").equals("parked")) attempts = 0;
        position = frame.optString("pos", position);
    }
}
