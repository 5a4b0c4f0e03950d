package io.pulsemq.spring;

import io.pulsemq.protocol.Command;
import io.pulsemq.test.TestBroker;
import java.io.DataInputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicReference;

/** A broker behind a proxy, which lets a test act while a commit is on its way. */
final class CommitProxy implements AutoCloseable {
  private static final int COMMAND_AT = 5;

  /** Runs once, before the next commit is forwarded. Returning false turns it into an abort. */
  final AtomicReference<Callable<Boolean>> atNextCommit = new AtomicReference<>();

  /** Whether the last SETTLE was deferrable. This is valid only outside transactions. */
  volatile boolean settleDeferrable;

  private final InetAddress loopback = InetAddress.getLoopbackAddress();
  private final ServerSocket server;
  private final TestBroker broker;

  CommitProxy() {
    try {
      server = new ServerSocket(0, 50, loopback);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    broker = TestBroker.start("network.advertised-port=" + server.getLocalPort());
    start(this::accept);
  }

  String address() {
    return "127.0.0.1:" + server.getLocalPort();
  }

  private Void accept() throws IOException {
    int port = Integer.parseInt(broker.address().split(":")[1]);
    while (true) {
      Socket toClient = server.accept();
      var toBroker = new Socket(loopback, port);
      toClient.setTcpNoDelay(true);
      toBroker.setTcpNoDelay(true);
      start(() -> forward(toClient, toBroker));
      start(() -> forward(toBroker, toClient));
    }
  }

  private Void forward(Socket from, Socket to) throws Exception {
    try (from;
        to) {
      var in = new DataInputStream(from.getInputStream());
      while (true) {
        int length = in.readInt();
        byte[] frame = ByteBuffer.allocate(4 + length).putInt(length).array();
        in.readFully(frame, 4, length);
        // The commit flag is the last field, and only an empty list of tags follows it.
        int flagAt = frame.length - 2;
        boolean commit = frame[COMMAND_AT] == Command.END_TRANSACTION.number && frame[flagAt] == 1;
        Callable<Boolean> action = commit ? atNextCommit.getAndSet(null) : null;
        if (action != null && !action.call()) {
          frame[flagAt] = 0;
        }
        if (frame[COMMAND_AT] == Command.SETTLE.number
            && from.getLocalPort() == server.getLocalPort()) {
          // The request ends with that field's value, or with an empty list of tags.
          settleDeferrable = frame[frame.length - 1] == 1;
        }
        to.getOutputStream().write(frame);
      }
    }
  }

  /** Runs the work until its socket closes. */
  private static void start(Callable<Void> work) {
    var thread = new Thread(new FutureTask<>(work));
    thread.setDaemon(true);
    thread.start();
  }

  @Override
  public void close() throws IOException {
    server.close();
    broker.close();
  }
}
