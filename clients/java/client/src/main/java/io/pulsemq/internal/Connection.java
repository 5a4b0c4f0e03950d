package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.CreditPush;
import io.pulsemq.protocol.CreditRequest;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.FetchRequest;
import io.pulsemq.protocol.FetchResponse;
import io.pulsemq.protocol.HelloResponse;
import io.pulsemq.protocol.PingRequest;
import io.pulsemq.protocol.PingResponse;
import io.pulsemq.wire.Malformed;
import io.pulsemq.wire.Reader;
import io.pulsemq.wire.Writer;
import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.FilterInputStream;
import java.io.IOException;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * One socket to a broker, with a thread that reads and one that writes. Answers complete their
 * futures on the reading thread, so whoever takes them moves on to a {@link Loop}.
 */
public final class Connection {
  private static final int BUFFER_BYTES = 64 << 10;
  private static final int KEEPALIVES_MAX = 3;

  /**
   * How much traffic a request may wait behind. Without a limit, a request that the broker has lost
   * would never time out on a busy connection.
   */
  private static final long AHEAD_BYTES_MAX = 64 << 20;

  private static final Set<Command> OUTSIDE_WINDOW =
      EnumSet.of(Command.HELLO, Command.AUTH, Command.PING);

  /** Refusals that are about the connection, whichever request they answer. */
  private static final Set<Code> FATAL =
      EnumSet.of(
          Code.FRAME_TOO_LARGE,
          Code.HANDSHAKE_REQUIRED,
          Code.WINDOW_EXCEEDED,
          Code.TOO_MANY_CONNECTIONS,
          Code.CONNECTION_IDLE,
          Code.SLOW_CONSUMER,
          Code.LOGIN_ENDED);

  /** The metadata epoch that a {@link LeaderWatch} last got here, or 0 if that round failed. */
  volatile long watchedEpoch;

  private final Address address;

  /** The socket under TLS: closing an SSLSocket would wait for a blocked write. */
  private final Socket tcp;

  private final Duration requestTimeout;
  private final Outbox outbox = new Outbox();
  private final AtomicLong ids = new AtomicLong();
  private final Map<Long, Pending<?>> pending = new ConcurrentHashMap<>();
  private final Map<Long, Subscriber> subscriptions = new ConcurrentHashMap<>();
  private final CompletableFuture<MqException> ended = new CompletableFuture<>();
  private volatile @Nullable HelloResponse hello;
  private volatile long heardNanos = System.nanoTime();
  private volatile boolean pinging;

  /** Bytes of a frame have arrived, and the rest has not. */
  private final AtomicBoolean downloading = new AtomicBoolean();

  /** A CREDIT has arrived, which is how the broker reports a slow upload. */
  private final AtomicBoolean uploading = new AtomicBoolean();

  /** The payload bytes of all received frames and completed requests. */
  private final AtomicLong traffic = new AtomicLong();

  /**
   * An unanswered request. {@code last} sees each frame of the answer and says whether it ends it.
   */
  private final class Pending<T> {
    final Call<T> call;
    final Predicate<T> last;
    final CompletableFuture<T> result = new CompletableFuture<>();
    final long trafficStart = traffic.get();
    final Duration timeout;
    Deadline deadline;

    Pending(Call<T> call, Predicate<T> last) {
      this.call = call;
      this.last = last;
      timeout = requestTimeout.plusMillis(call.waitMillis());
      deadline = Deadline.after(timeout);
    }
  }

  private record Subscriber(Consumer<Frame> pushes, Consumer<MqException> end) {}

  Connection(Address address, Socket tcp, Socket stream, Duration requestTimeout) {
    this.address = address;
    this.tcp = tcp;
    this.requestTimeout = requestTimeout;
    ended.thenAccept(reason -> subscriptions.values().forEach(each -> each.end.accept(reason)));
    Loop.threads("read-" + address).newThread(() -> read(stream)).start();
    Loop.threads("write-" + address).newThread(() -> write(stream)).start();
  }

  Address address() {
    return address;
  }

  /** What the broker said about itself. */
  public HelloResponse hello() {
    return Objects.requireNonNull(hello);
  }

  /** Whether it has not ended. */
  public boolean isOpen() {
    return !ended.isDone();
  }

  /** Returns whether data has arrived since a time of {@link System#nanoTime}. */
  boolean heardSince(long nanos) {
    return heardNanos - nanos > 0;
  }

  /** Completes with the reason when the connection ends. */
  public CompletableFuture<MqException> ended() {
    return ended;
  }

  /** Sends a request. Requests are written in the order of the calls. */
  public <T> CompletableFuture<T> call(Call<T> call) {
    return call(call, Frame.NO_TAIL);
  }

  /**
   * Sends a request whose payload ends with the tail. The tail is not copied, so it must not change
   * until the broker has responded.
   */
  public <T> CompletableFuture<T> call(Call<T> call, ByteBuffer tail) {
    return call(ids.incrementAndGet(), call, tail, answer -> true);
  }

  /** Sends a FETCH and gathers the frames of its answer. */
  public CompletableFuture<List<FetchResponse>> fetch(FetchRequest request) {
    List<FetchResponse> chunks = new ArrayList<>();
    var call = new Call<>(Command.FETCH, request::write, FetchResponse::read, request.maxWaitMs());
    Predicate<FetchResponse> isLast = chunk -> chunks.add(chunk) && !chunk.more();
    return call(ids.incrementAndGet(), call, Frame.NO_TAIL, isLast).thenApply(last -> chunks);
  }

  /** Makes a subscription; its pushes may come before the answer. */
  public <T, P> CompletableFuture<T> subscribe(
      Call<T> call, Function<Reader, P> layout, Consumer<P> pushes, Consumer<MqException> end) {
    long id = ids.incrementAndGet();
    subscriptions.put(id, new Subscriber(frame -> pushes.accept(frame.decode(layout)), end));
    return call(id, call, Frame.NO_TAIL, answer -> true)
        .whenComplete(
            (answer, error) -> {
              if (error != null) {
                unsubscribe(id);
              }
            });
  }

  /** Lets a subscription push more bytes. It has no answer. */
  public void credit(CreditRequest request) {
    Writer writer = new Writer();
    request.write(writer);
    outbox.addControl(new Frame(Command.CREDIT.number, ids.incrementAndGet(), writer.done()));
  }

  /** Drops further pushes of a subscription. */
  public void unsubscribe(long subscription) {
    subscriptions.remove(subscription);
  }

  private <T> CompletableFuture<T> call(long id, Call<T> call, ByteBuffer tail, Predicate<T> last) {
    var request = new Pending<>(call, last);
    var frame = new Frame(call.command().number, id, call.payload(), tail);
    pending.put(id, request);
    if (!isOpen()) {
      failPending();
    } else if (OUTSIDE_WINDOW.contains(call.command())) {
      outbox.addControl(frame);
    } else if (call.command() == Command.METADATA && call.waitMillis() > 0) {
      outbox.addWatch(frame);
    } else {
      outbox.addRequest(frame);
    }
    return request.result;
  }

  /** Pings a silent broker, and ends the connection when it stays silent or owes an answer. */
  void supervise(Duration keepalive) {
    long silence = System.nanoTime() - heardNanos;
    if (!pinging && silence > keepalive.toNanos()) {
      pinging = true;
      // After a pause of this process the broker still gets its time to answer.
      heardNanos = System.nanoTime() - keepalive.toNanos();
      ping().whenComplete((answer, error) -> pinging = false);
    } else if (silence > KEEPALIVES_MAX * keepalive.toNanos()) {
      close(new SocketTimeoutException("the broker did not respond to a ping"));
    }
    // A slow transfer restarts the timeouts, because any request may be waiting behind it.
    boolean progress = downloading.getAndSet(false) | uploading.getAndSet(false);
    for (Pending<?> request : pending.values()) {
      if (progress && traffic.get() - request.trafficStart < AHEAD_BYTES_MAX) {
        request.deadline = Deadline.after(request.timeout);
      }
      if (request.deadline.passed()) {
        close(new SocketTimeoutException("the " + request.call.command() + " request timed out"));
      }
    }
  }

  CompletableFuture<PingResponse> ping() {
    return call(new Call<>(Command.PING, new PingRequest(0)::write, PingResponse::read));
  }

  /** Ends the connection and fails what is unanswered. */
  public void close(Throwable cause) {
    ended.complete(
        new MqException(Kind.CONNECTION, "the connection to " + address + " was closed", cause));
    outbox.close();
    Dialer.close(tcp);
    failPending();
  }

  private void failPending() {
    for (Long id : pending.keySet()) {
      Pending<?> request = pending.remove(id);
      if (request != null) {
        request.result.completeExceptionally(ended.join());
      }
    }
  }

  private void write(Socket socket) {
    try {
      var out =
          new DataOutputStream(new BufferedOutputStream(socket.getOutputStream(), BUFFER_BYTES));
      for (Frame frame = outbox.take(); frame != null; frame = outbox.take()) {
        frame.write(out);
        if (!outbox.ready()) {
          out.flush();
        }
      }
    } catch (IOException | RuntimeException e) {
      close(e);
    }
  }

  private void read(Socket socket) {
    try {
      // Any byte is a sign of life: a large frame on a slow link takes longer than a keepalive.
      var heard =
          new FilterInputStream(socket.getInputStream()) {
            @Override
            public int read(byte[] into, int offset, int length) throws IOException {
              int count = super.read(into, offset, length);
              heardNanos = System.nanoTime();
              downloading.set(true);
              return count;
            }
          };
      var in = new DataInputStream(new BufferedInputStream(heard, BUFFER_BYTES));
      while (isOpen()) {
        dispatch(Frame.read(in));
      }
    } catch (IOException | RuntimeException | OutOfMemoryError e) {
      close(e);
    }
  }

  private void dispatch(Frame frame) {
    downloading.set(false);
    traffic.addAndGet(frame.payload().remaining());
    Pending<?> request = pending.get(frame.id());
    if (frame.command() == Command.PING.number) {
      outbox.addControl(new Frame(frame.command() | Frame.ANSWER_BIT, frame.id(), frame.payload()));
    } else if (frame.command() == Command.CREDIT.number) {
      CreditPush credit = frame.decode(CreditPush::read);
      outbox.window(credit.windowBytes(), credit.windowRequests());
      uploading.set(true);
    } else if (frame.answers(Command.LEASED) || frame.answers(Command.DELIVER)) {
      Subscriber subscriber = subscriptions.get(frame.id());
      if (subscriber != null) {
        subscriber.pushes.accept(frame);
      }
    } else if (frame.answers(Command.ERROR)) {
      var refusal = new MqException(frame.decode(Failure::read));
      if (frame.id() == 0 || FATAL.contains(refusal.code())) {
        throw refusal;
      }
      if (request != null) {
        finish(frame.id());
        request.result.completeExceptionally(refusal);
      }
    } else if (request != null) {
      answer(request, frame);
    }
  }

  private <T> void answer(Pending<T> request, Frame frame) {
    if (!frame.answers(request.call.command())) {
      throw new Malformed(
          request.call.command() + " got a response for command " + frame.command());
    }
    T answer = frame.decode(request.call.answer());
    if (answer instanceof HelloResponse greeting) {
      // Here and not in the caller, so that a CREDIT right behind it is not overwritten.
      hello = greeting;
      outbox.window(greeting.windowBytes(), greeting.windowRequests());
    }
    if (request.last.test(answer)) {
      finish(frame.id());
      request.result.complete(answer);
    }
  }

  private void finish(long id) {
    pending.remove(id);
    traffic.addAndGet(outbox.answered(id));
  }
}
