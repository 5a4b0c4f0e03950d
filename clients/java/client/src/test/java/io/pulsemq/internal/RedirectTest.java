package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.Failure;
import io.pulsemq.protocol.LeaderHint;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Every backoff and timeout here lasts an hour, so a test fails if the client waits for one. */
@Timeout(60)
class RedirectTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final Partition PARTITION = new Partition("t", 0);

  private final FakeCluster fake = new FakeCluster();
  private final List<Address> seeds = List.of(Address.parse(fake.address(1)));
  private final Cluster cluster =
      new Cluster(
          new ClientSettings(seeds, false, "", HOUR, HOUR, HOUR, null, null, false, null, null));

  @AfterEach
  void close() throws IOException {
    cluster.close(Deadline.never());
    fake.close();
  }

  @Test
  void everyReceiverOfAHintSkipsItsBackoffOnce() throws Exception {
    connect();
    Backoff second = Backoff.retry();
    assertThat(recover(redirect(2, 2), Backoff.retry())).isDone();
    assertThat(recover(redirect(2, 2), second)).isDone();
    assertThat(recover(redirect(2, 3), second)).isDone();
    assertThat(recover(redirect(2, 3), second)).isNotDone();
  }

  @Test
  void newerMetadataEndsABackoff() throws Exception {
    connect();
    fake.setLeader(2, 2);
    recover(failure(Code.SHUTTING_DOWN), Backoff.retry()).get();
    assertThat(leader()).isEqualTo(2);
  }

  @Test
  void olderMetadataReplacesAHintOnlyAfterItsLeaderFails() throws Exception {
    connect();
    Backoff backoff = Backoff.retry();
    recover(redirect(2, 2), backoff);
    cluster.metadata().refresh("t").get();
    assertThat(leader()).isEqualTo(2);
    recover(failure(Code.NOT_LEADER), backoff);
    cluster.metadata().refresh("t").get();
    assertThat(leader()).isEqualTo(1);
  }

  @Test
  void aRedirectEndsTheReconnectBackoff() throws Exception {
    fake.listedMax = 1; // A watch would connect to node 2 too.
    connect();
    fake.on(Command.HELLO, request -> request.fail(failure(Code.UNSUPPORTED_VERSION)));
    var hint = new LeaderHint(2, 2, fake.address(2));
    recover(failure(Code.NOT_LEADER).withLeader(hint), Backoff.retry());
    assertThatThrownBy(this::leader).hasMessageContaining("UNSUPPORTED_VERSION");
    fake.on(Command.HELLO, FakeCluster::hello);
    recover(redirect(2, 3), Backoff.retry());
    assertThat(leader()).isEqualTo(2);
  }

  static Failure redirect(int node, int epoch) {
    return failure(Code.NOT_LEADER).withLeader(new LeaderHint(node, epoch, ""));
  }

  private static Failure failure(Code code) {
    return new Failure(code.number, "").withWaitMs(HOUR.toMillis());
  }

  private CompletableFuture<Void> recover(Failure failure, Backoff backoff) {
    return cluster.metadata().recover(PARTITION, new MqException(failure), backoff);
  }

  private void connect() throws Exception {
    assertThat(leader()).isEqualTo(1);
  }

  private long leader() throws Exception {
    return cluster.leader(PARTITION, Lane.PRODUCE).get().connection().hello().nodeId();
  }
}
