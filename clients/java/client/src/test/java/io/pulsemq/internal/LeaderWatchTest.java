package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.Credentials;
import io.pulsemq.Partition;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.MetadataRequest;
import io.pulsemq.protocol.PingResponse;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The keepalive and every timeout last an hour, so only a watch can end a connection. */
@Timeout(60)
class LeaderWatchTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final Partition PARTITION = new Partition("t", 0);

  private final FakeCluster fake = new FakeCluster();
  private final Cluster cluster = new Cluster(settings(null));

  @AfterEach
  void close() throws IOException {
    cluster.close(Deadline.never());
    fake.close();
  }

  @Test
  void allConnectionsToASilentLeaderEndOnceItIsReplaced() throws Exception {
    Connection producing = leader(Lane.PRODUCE).get();
    Connection consuming = leader(Lane.CONSUME).get();
    // Node 1 still responds to pings, so only the cluster's verdict can end the connections.
    fake.on(
        Command.METADATA,
        request -> {
          if (request.node() == 2) {
            fake.metadata(request);
          }
        });
    fake.silentNodes = List.of(1L);
    electNode2();
    producing.ended().get();
    consuming.ended().get();
    assertThat(leader(Lane.PRODUCE).get().hello().nodeId()).isEqualTo(2);
  }

  @Test
  void aPingFindsASilentFormerLeaderThatNoBrokerReports() throws Exception {
    Connection consuming = leader(Lane.CONSUME).get();
    fake.frozen = 1;
    electNode2();
    consuming.ended().get();
  }

  @Test
  void aPingConfirmsASilentNodeThatIsListedWithoutNews() throws Exception {
    leader(Lane.PRODUCE).get();
    // A watch's first response is news, so both watches must be past it.
    var settled = List.of(new CompletableFuture<Void>(), new CompletableFuture<Void>());
    fake.on(
        Command.METADATA,
        request -> {
          if (request.read(MetadataRequest::read).watchEpoch() != 0) {
            settled.get(request.node() - 1).complete(null);
          }
          fake.metadata(request);
        });
    for (CompletableFuture<Void> watch : settled) {
      watch.get();
    }
    Connection consuming = leader(Lane.CONSUME).get();
    cluster.metadata().forget(PARTITION.topic()); // Node 1 now leads nothing that the client knows.
    var pinged = new CompletableFuture<Void>();
    fake.on(Command.PING, request -> pinged.complete(null));
    fake.silentNodes = List.of(1L);
    pinged.get();
    consuming.ended().get();
  }

  @Test
  void aClientLeavesASilentLeaderThatItIsStillDialing() throws Exception {
    leader(Lane.PRODUCE).get();
    fake.frozen = 1;
    CompletableFuture<Connection> dialing = leader(Lane.CONSUME);
    electNode2();
    assertThat(dialing.get().hello().nodeId()).isEqualTo(2);
  }

  @Test
  void aSlowLeaderKeepsItsConnectionsButGetsNoLookups() throws Exception {
    Connection producing = leader(Lane.PRODUCE).get();
    BlockingQueue<Long> epochs = new LinkedBlockingQueue<>();
    fake.on(
        Command.METADATA,
        request -> {
          if (request.node() == 2) {
            epochs.add(request.read(MetadataRequest::read).watchEpoch());
            fake.metadata(request);
          }
        });
    fake.frozen = 1;
    fake.silentNodes = List.of(1L);
    fake.metadataEpoch = 2;
    // A round with the new epoch starts only after the connections were checked.
    long epoch;
    do {
      epoch = epochs.take();
    } while (epoch != 2);
    assertThat(producing.isOpen()).isTrue();
    for (int lookup = 0; lookup < 20; lookup++) {
      assertThat(cluster.any().get().hello().nodeId()).isEqualTo(2);
    }
  }

  @Test
  void aWatchDoesNotDelayABatchThatNeedsTheWholeWindow() throws Exception {
    Connection producing = leader(Lane.PRODUCE).get();
    var waiting = new CompletableFuture<Void>();
    fake.on(
        Command.METADATA,
        request -> {
          if (request.read(MetadataRequest::read).watchEpoch() == 0) {
            fake.metadata(request);
          } else if (request.node() == 1) {
            waiting.complete(null);
          }
        });
    waiting.get();
    ByteBuffer batch = ByteBuffer.allocate((int) producing.hello().windowBytes());
    producing.call(new Call<>(Command.PRODUCE, writer -> {}, PingResponse::read), batch);
    assertThat(fake.next(Command.PRODUCE).payload().remaining()).isEqualTo(batch.capacity());
  }

  @Test
  void withoutConnectionsOnlyTheApplicationRetriesRejectedCredentials() {
    AtomicInteger attempts = rejectSignIns();
    var pool = new ConnectionPool(settings(Credentials.user("u", "p")));
    try {
      pool.advertise(1, Address.parse(fake.address(1)));
      assertThatThrownBy(pool.forWatch(1)::get).hasMessageContaining("UNAUTHENTICATED");
      pool.watchPause = Deadline.after(Duration.ZERO);
      assertThatThrownBy(pool.forWatch(1)::get).hasMessageContaining("UNAUTHENTICATED");
      assertThat(attempts).hasValue(1);
      assertThatThrownBy(pool.to(1, Lane.PRODUCE)::get).hasMessageContaining("UNAUTHENTICATED");
      assertThat(attempts).hasValue(2);
    } finally {
      pool.close();
    }
  }

  @Test
  void aConnectedClientsWatchRetriesRejectedCredentialsAfterAPause() throws Exception {
    var pool = new ConnectionPool(settings(Credentials.user("u", "p")));
    try {
      pool.advertise(1, Address.parse(fake.address(1)));
      pool.advertise(2, Address.parse(fake.address(2)));
      pool.to(2, Lane.PRODUCE).get();
      AtomicInteger attempts = rejectSignIns();
      for (int expected = 1; expected <= 2; expected++) {
        assertThatThrownBy(pool.forWatch(1)::get).hasMessageContaining("UNAUTHENTICATED");
        assertThatThrownBy(pool.forWatch(1)::get).hasMessageContaining("UNAUTHENTICATED");
        assertThat(attempts).hasValue(expected);
        pool.watchPause = Deadline.after(Duration.ZERO);
      }
    } finally {
      pool.close();
    }
  }

  /** Makes the brokers reject every sign-in, and returns the count of attempts. */
  private AtomicInteger rejectSignIns() {
    var attempts = new AtomicInteger();
    fake.on(
        Command.HELLO,
        request -> FakeCluster.hello(request, FakeCluster.FEATURES, List.of("SCRAM-SHA-256")));
    fake.on(
        Command.AUTH,
        request -> {
          attempts.incrementAndGet();
          request.fail(Login.rejection("").withCredentialsInvalid(true));
        });
    return attempts;
  }

  private void electNode2() {
    fake.setLeader(2, 2);
    fake.metadataEpoch = 2;
  }

  private CompletableFuture<Connection> leader(Lane lane) {
    return cluster.leader(PARTITION, lane).thenApply(Cluster.Route::connection);
  }

  private ClientSettings settings(Credentials credentials) {
    List<Address> seeds = List.of(Address.parse(fake.address(1)));
    return new ClientSettings(
        seeds, false, "", HOUR, HOUR, HOUR, null, credentials, false, null, null);
  }
}
