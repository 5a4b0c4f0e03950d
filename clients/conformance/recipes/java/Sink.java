import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.Credentials;
import io.pulsemq.MqClient;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.queue.QueueConsumer;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.channels.SocketChannel;
import java.time.Duration;

/** The programs' settings, and their stand-in for a database. The runner controls both. */
final class Sink {
  private Sink() {}

  static MqClient connect() {
    var credentials = Credentials.user(System.getenv("APP_USER"), System.getenv("APP_PASSWORD"));
    return MqClient.builder(System.getenv("APP_BROKERS")).credentials(credentials).connect();
  }

  /** Adds the runner's timeouts to a group's settings. */
  static GroupConsumer.Builder group(GroupConsumer.Builder builder) {
    return builder
        .sessionTimeout(duration("APP_SESSION_MS"))
        .rebalanceTimeout(duration("APP_REBALANCE_MS"))
        .pollInterval(duration("APP_HANDLER_MS"));
  }

  /** Adds the runner's timeouts to a worker's settings. */
  static QueueConsumer.Builder queue(QueueConsumer.Builder builder) {
    return builder.handleTimeout(duration("APP_HANDLER_MS"));
  }

  /** Does the work on the messages with these values, and returns a result. */
  static String work(Object values) {
    return call(new Socket(), "work", values);
  }

  /** Like {@link #work}, but an interrupt ends the call. */
  static String workInterruptibly(Object values) {
    try {
      return call(SocketChannel.open().socket(), "work", values);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Reports that a commit of the messages with these values has succeeded. */
  static void committed(Object values) {
    call(new Socket(), "committed", values);
  }

  private static Duration duration(String name) {
    return Duration.ofMillis(Long.parseLong(System.getenv(name)));
  }

  private static String call(Socket socket, String verb, Object values) {
    try (socket) {
      int port = Integer.parseInt(System.getenv("APP_SINK_PORT"));
      socket.connect(new InetSocketAddress("127.0.0.1", port));
      socket.getOutputStream().write((verb + " " + values + "\n").getBytes(UTF_8));
      String reply = new String(socket.getInputStream().readAllBytes(), UTF_8);
      if (!reply.equals("ok\n")) {
        throw new IllegalStateException("the sink failed");
      }
      return reply;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
