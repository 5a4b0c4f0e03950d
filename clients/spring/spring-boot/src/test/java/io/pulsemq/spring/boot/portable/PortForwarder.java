package io.pulsemq.spring.boot.portable;

import io.pulsemq.test.TestBroker;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.concurrent.atomic.AtomicInteger;

/** Forwards a free loopback port to a broker, like a container's published port. */
final class PortForwarder implements AutoCloseable {
  final AtomicInteger connections = new AtomicInteger();
  private final ServerSocket server = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"));

  PortForwarder() throws IOException {}

  int port() {
    return server.getLocalPort();
  }

  void forwardTo(TestBroker broker) {
    new Thread(() -> accept(Integer.parseInt(broker.address().split(":")[1]))).start();
  }

  private void accept(int target) {
    try {
      while (true) {
        Socket client = server.accept();
        connections.incrementAndGet();
        var broker = new Socket(server.getInetAddress(), target);
        new Thread(() -> copy(client, broker)).start();
        new Thread(() -> copy(broker, client)).start();
      }
    } catch (IOException expected) {
      // The forwarder is closed.
    }
  }

  private static void copy(Socket from, Socket to) {
    try (from;
        to) {
      from.getInputStream().transferTo(to.getOutputStream());
    } catch (IOException expected) {
      // The other direction has closed the sockets.
    }
  }

  @Override
  public void close() throws IOException {
    server.close();
  }
}
