package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.HelloResponse;
import io.pulsemq.protocol.InitProducerResponse;
import io.pulsemq.protocol.Limits;
import io.pulsemq.protocol.MetadataBroker;
import io.pulsemq.protocol.MetadataPartition;
import io.pulsemq.protocol.MetadataRequest;
import io.pulsemq.protocol.MetadataResponse;
import io.pulsemq.protocol.MetadataTopic;
import io.pulsemq.protocol.PingResponse;
import io.pulsemq.wire.Reader;
import io.pulsemq.wire.Writer;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * Two brokers whose responses come from the test. Their metadata says that one node leads all eight
 * partitions of every topic. At first, that is node 1 in epoch 1.
 */
public final class FakeCluster implements AutoCloseable {
  public static final UUID TOPIC_ID = new UUID(1, 1);
  public static final Failure OK = new Failure(Code.NONE.number, "");
  static final List<String> FEATURES = List.of("attributes", "many-subscriptions", "decline");
  private static final String HOST = "127.0.0.1";

  /** Watches see a new leader only after this has increased. They get immediate responses. */
  volatile long metadataEpoch = 1;

  volatile List<Long> silentNodes = List.of();

  /** The number of brokers that metadata lists. A client that knows only one has no watches. */
  volatile int listedMax = Integer.MAX_VALUE;

  /** The node that ignores all requests, or 0. */
  volatile int frozen;

  private final List<ServerSocket> listeners = new ArrayList<>();
  private final List<MetadataBroker> brokers = new CopyOnWriteArrayList<>();
  private final Map<Integer, BlockingQueue<Request>> requests = new ConcurrentHashMap<>();
  private final Map<Integer, Consumer<Request>> handlers = new ConcurrentHashMap<>();
  private final Set<String> topicNames = ConcurrentHashMap.newKeySet();
  private volatile MetadataPartition leader = new MetadataPartition(1, 1, List.of(1L, 2L));

  /** A request that a node has received. */
  public record Request(int node, Socket socket, int command, long id, ByteBuffer payload) {
    public <T> T read(Function<Reader, T> layout) {
      return layout.apply(new Reader(payload.duplicate()));
    }

    public void respond(Consumer<Writer> response) {
      send(command, response);
    }

    public void fail(Failure failure) {
      send(Command.ERROR.number, failure::write);
    }

    public void send(int number, Consumer<Writer> message) {
      var writer = new Writer();
      message.accept(writer);
      synchronized (socket) {
        try {
          new Frame(number | Frame.ANSWER_BIT, id, writer.done())
              .write(new DataOutputStream(socket.getOutputStream()));
        } catch (IOException e) {
          Dialer.close(socket);
        }
      }
    }
  }

  public FakeCluster() {
    on(Command.HELLO, FakeCluster::hello);
    on(Command.METADATA, this::metadata);
    on(Command.PING, request -> request.respond(new PingResponse(0)::write));
    on(Command.INIT_PRODUCER, request -> request.respond(new InitProducerResponse(1, 0)::write));
    listen(1);
    listen(2);
  }

  public String address(int node) {
    return HOST + ":" + brokers.get(node - 1).port();
  }

  void setLeader(int node, int epoch) {
    leader = new MetadataPartition(node, epoch, leader.replicas());
  }

  /** Handles all later requests for a command, instead of queuing them for {@link #next}. */
  public void on(Command command, Consumer<Request> handler) {
    handlers.put(command.number, handler);
  }

  /** Waits for the next request for a command. */
  public Request next(Command command) throws InterruptedException {
    Request request = queue(command.number).poll(20, TimeUnit.SECONDS);
    assertThat(request).as("the next %s request", command).isNotNull();
    return request;
  }

  @Override
  public void close() throws IOException {
    for (ServerSocket listener : listeners) {
      listener.close();
    }
  }

  private BlockingQueue<Request> queue(int command) {
    return requests.computeIfAbsent(command, key -> new LinkedBlockingQueue<>());
  }

  /** Adds a broker, whose ID must be the next one. */
  void listen(int node) {
    try {
      var listener = new ServerSocket(0, 0, InetAddress.getByName(HOST));
      listeners.add(listener);
      brokers.add(new MetadataBroker(node, HOST, listener.getLocalPort()));
      Loop.threads("fake").newThread(() -> serve(node, listener)).start();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Serves one connection, and starts a thread for the next one. */
  private void serve(int node, ServerSocket listener) {
    try (Socket socket = listener.accept()) {
      Loop.threads("fake").newThread(() -> serve(node, listener)).start();
      socket.setTcpNoDelay(true);
      var in = new DataInputStream(socket.getInputStream());
      while (true) {
        Frame frame = Frame.read(in);
        if (node == frozen) {
          continue;
        }
        handlers
            .getOrDefault(frame.command(), queue(frame.command())::add)
            .accept(new Request(node, socket, frame.command(), frame.id(), frame.payload()));
      }
    } catch (IOException expected) {
      // The client or the test has closed the socket.
    }
  }

  static void hello(Request request) {
    hello(request, FEATURES, List.of());
  }

  static void hello(Request request, List<String> features, List<String> logins) {
    int node = request.node;
    int max = 1 << 20;
    var limits = new Limits(max, max, max, max, max, max, 5, max, max);
    var response =
        new HelloResponse(
            0x504D5131, "fake", node, "", List.of(), features, limits, max, max, max, logins, "");
    request.respond(response::write);
  }

  void metadata(Request request) {
    long epoch = metadataEpoch; // before the leader, which a test changes first
    var partitions = Collections.nCopies(8, leader);
    MetadataRequest asked = request.read(MetadataRequest::read);
    topicNames.addAll(asked.names());
    List<MetadataTopic> topics =
        (asked.ids().isEmpty() ? asked.names() : topicNames)
            .stream().map(name -> new MetadataTopic(OK, name, TOPIC_ID, partitions)).toList();
    List<MetadataBroker> listed = brokers.stream().limit(listedMax).toList();
    var response =
        new MetadataResponse(epoch, "fake", listed, topics, ByteBuffer.allocate(0))
            .withSilentNodes(silentNodes);
    request.respond(response::write);
  }
}
