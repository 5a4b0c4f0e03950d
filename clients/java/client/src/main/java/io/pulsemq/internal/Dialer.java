package io.pulsemq.internal;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.HelloRequest;
import io.pulsemq.protocol.HelloResponse;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.util.Objects;
import java.util.Optional;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import org.jspecify.annotations.Nullable;

/** Opens a connection: TCP, TLS, HELLO and login, all within the connect timeout. */
final class Dialer {
  private static final long MAGIC = 0x504D5131;

  /** The feature that release 0.9 added, which is the oldest release that this client supports. */
  private static final String REQUIRED_FEATURE = "decline";

  private static final String VERSION =
      Objects.requireNonNullElse(Dialer.class.getPackage().getImplementationVersion(), "");

  private Dialer() {}

  static Connection dial(Address address, ClientSettings settings) {
    Optional<String> objection = PlaintextToken.objection(settings, address);
    if (objection.isPresent()) {
      throw new MqException(Kind.REFUSED, objection.get());
    }
    Deadline deadline = Deadline.after(settings.connectTimeout());
    Socket tcp = null;
    try {
      SSLContext tls = loadTls(settings);
      tcp = connect(address, deadline);
      Socket stream = tls == null ? tcp : secure(tcp, address, tls, deadline);
      return greet(
          new Connection(address, tcp, stream, settings.requestTimeout()), settings, deadline);
    } catch (IOException e) {
      close(tcp);
      // A handshake that the network cut may be tried again; one that a side refused may not.
      if (e instanceof SSLException && !(e.getCause() instanceof IOException)) {
        throw new MqException(
            Kind.SECURITY,
            "the TLS handshake with "
                + address
                + " failed (check that the port uses TLS and has a trusted certificate)",
            e);
      }
      throw DialErrors.at(address, e);
    }
  }

  private static @Nullable SSLContext loadTls(ClientSettings settings) {
    try {
      return settings.tls() == null ? null : settings.tls().get();
    } catch (MqException e) {
      throw e;
    } catch (RuntimeException e) {
      throw new MqException(Kind.SECURITY, "the SSLContext supplier failed", e);
    }
  }

  private static Socket connect(Address address, Deadline deadline) throws IOException {
    InetAddress[] hosts = InetAddress.getAllByName(address.host());
    for (int i = 0; ; i++) {
      Socket socket = new Socket();
      try {
        socket.setTcpNoDelay(true);
        int share = Math.max(1, deadline.timeoutMillis() / (hosts.length - i));
        socket.connect(new InetSocketAddress(hosts[i], address.port()), share);
        return socket;
      } catch (IOException e) {
        close(socket);
        if (i == hosts.length - 1) {
          throw e;
        }
      }
    }
  }

  private static Socket secure(Socket tcp, Address address, SSLContext tls, Deadline deadline)
      throws IOException {
    var socket =
        (SSLSocket) tls.getSocketFactory().createSocket(tcp, address.host(), address.port(), true);
    SSLParameters parameters = socket.getSSLParameters();
    parameters.setEndpointIdentificationAlgorithm("HTTPS");
    socket.setSSLParameters(parameters);
    socket.setSoTimeout(deadline.timeoutMillis());
    socket.startHandshake();
    socket.setSoTimeout(0);
    return socket;
  }

  private static Connection greet(
      Connection connection, ClientSettings settings, Deadline deadline) {
    try {
      var request = new HelloRequest(MAGIC, settings.name(), VERSION);
      HelloResponse hello =
          deadline.await(
              connection.call(new Call<>(Command.HELLO, request::write, HelloResponse::read)));
      if (hello.magic() != MAGIC) {
        throw new MqException(Kind.PROTOCOL, "the server is not a PulseMQ broker");
      }
      if (!hello.features().contains(REQUIRED_FEATURE)) {
        throw new MqException(
            Code.UNSUPPORTED_VERSION, "the broker is too old: upgrade it to release 0.9 or later");
      }
      Login.perform(connection, settings, deadline);
      return connection;
    } catch (MqException e) {
      connection.close(e);
      if (e.code() == Code.UNAUTHENTICATED) {
        throw e;
      }
      String context = "cannot connect to " + connection.address();
      throw e.retriable()
          ? new MqException(Kind.CONNECTION, context, e)
          : new MqException(context, e);
    }
  }

  static void close(@Nullable Socket socket) {
    try {
      if (socket != null) {
        socket.close();
      }
    } catch (IOException expected) {
      // Nothing more can be done with it.
    }
  }
}
