package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.HeartbeatResponse;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The tests count the ticks themselves. Every timeout lasts an hour. */
@Timeout(60)
class SuspectsTest {
  private static final Duration HOUR = Duration.ofHours(1);

  private final FakeCluster fake = new FakeCluster();
  private final List<Address> seeds = List.of(Address.parse(fake.address(1)));
  private final ConnectionPool pool =
      new ConnectionPool(
          new ClientSettings(seeds, false, "", HOUR, HOUR, HOUR, null, null, false, null, null));
  private final Metadata metadata = new Metadata(pool, new Declarations());
  private final Silence silence = metadata.silence;
  private final Suspects suspects = new Suspects(pool, metadata);

  @BeforeEach
  void connect() throws Exception {
    fake.failureTimeoutMillis = 300;
    metadata.refresh("t").get();
  }

  @AfterEach
  void close() throws IOException {
    pool.close();
    fake.close();
  }

  @Test
  void onlyWaitingConnectionsArePingedAndTheyShareThePings() throws Exception {
    assertThat(silence.tick()).isEqualTo(Duration.ofMillis(75));
    assertThat(pingedAt()).isEmpty();
    waitOn(Lane.CONSUME);
    waitOn(Lane.PRODUCE);
    assertThat(pingedAt()).containsExactly(3, 6, 9);
  }

  @Test
  void allConnectionsToASilentLeaderEndOnceItIsReplaced() throws Exception {
    Connection idle = pool.to(1, Lane.PRODUCE).get();
    Connection waiting = waitOn(Lane.CONSUME);
    staySilent();
    fake.setLeader(2, 2);
    waiting.ended().get();
    idle.ended().get();
  }

  @Test
  void silenceAloneDeposesNoBroker() throws Exception {
    waitOn(Lane.CONSUME);
    staySilent();
    metadata.pollAbout(1).get();
    assertThat(silence.suspects(pool.open())).containsExactly(1L);
    assertThat(silence.isDeposed(1, pool.open())).isFalse();
  }

  @Test
  void pollsAvoidAnotherSilentBroker() throws Exception {
    fake.listen(3);
    metadata.refresh("t").get();
    pool.to(3, Lane.PRODUCE).get();
    waitOn(Lane.CONSUME);
    Connection second = pool.to(2, Lane.PRODUCE).get();
    second.call(new Call<>(Command.HEARTBEAT, writer -> {}, HeartbeatResponse::read));
    for (int tick = 1; tick <= 5; tick++) {
      silence.count(pool.open());
    }
    for (int poll = 1; poll <= 20; poll++) {
      metadata.pollAbout(1).get();
    }
    // Node 2 would have responded to a poll, which ends its silence.
    assertThat(silence.suspects(pool.open())).containsExactlyInAnyOrder(1L, 2L);
  }

  @Test
  void pollsConnectToAnotherBrokerIfAllConnectedOnesAreSilent() throws Exception {
    fake.listen(3);
    metadata.refresh("t").get();
    Connection second = pool.to(2, Lane.PRODUCE).get();
    second.call(new Call<>(Command.HEARTBEAT, writer -> {}, HeartbeatResponse::read));
    for (int tick = 1; tick <= 5; tick++) {
      silence.count(pool.open());
    }
    for (int poll = 1; poll <= 20; poll++) {
      Connection other = pool.anyBut(1).get();
      assertThat(other.hello().nodeId()).isEqualTo(3);
      other.close(Cluster.closedError());
    }
  }

  @Test
  void lookupsUseASilentBrokerOnlyIfThereIsNoOtherConnection() throws Exception {
    Connection silent = waitOn(Lane.PRODUCE);
    for (int tick = 1; tick <= 5; tick++) {
      silence.count(pool.open());
    }
    assertThat(pool.any()).isCompletedWithValue(silent);
    pool.to(2, Lane.PRODUCE).get();
    for (int lookup = 1; lookup <= 30; lookup++) {
      metadata.refresh("t").get();
    }
    // Node 1 would have responded to a lookup, which ends its silence.
    assertThat(silence.suspects(pool.open())).containsExactly(1L);
  }

  @Test
  void lookupsLeaveASeedThatKeepsClosingTheirConnection() throws Exception {
    Connection connection = pool.any().get();
    for (int attempt = 1; attempt < 200 && connection.hello().nodeId() == 1; attempt++) {
      connection.close(Cluster.closedError());
      connection = pool.any().get();
    }
    assertThat(connection.hello().nodeId()).isEqualTo(2);
  }

  @Test
  void brokerThatRespondsAgainIsNoLongerSuspected() throws Exception {
    Connection waiting = waitOn(Lane.CONSUME);
    staySilent();
    silence.demote(1);
    metadata.refresh("t").get();
    waiting.wasHeard.set(true);
    assertThat(silence.suspects(pool.open())).isEmpty();
    assertThat(silence.isDeposed(1, pool.open())).isFalse();
  }

  @Test
  void leaderThatNamesNoSuccessorIsSuspected() {
    metadata.recover(new Partition("t", 0), new MqException(Code.NOT_LEADER, ""), Backoff.retry());
    assertThat(silence.suspects(pool.open())).containsExactly(1L);
  }

  private Connection waitOn(Lane lane) throws Exception {
    Connection connection = pool.to(1, lane).get();
    connection.call(new Call<>(Command.HEARTBEAT, writer -> {}, HeartbeatResponse::read));
    return connection;
  }

  private void staySilent() {
    fake.on(Command.PING, request -> {});
    for (int tick = 1; tick <= 5; tick++) {
      suspects.tick();
    }
  }

  private List<Integer> pingedAt() throws Exception {
    List<Integer> ticks = new ArrayList<>();
    for (int tick = 1; tick <= 9; tick++) {
      for (Connection connection : silence.count(pool.open())) {
        connection.ping().get();
        ticks.add(tick);
      }
    }
    return ticks;
  }
}
