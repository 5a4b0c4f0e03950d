package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.Credentials;
import io.pulsemq.MqClient;
import io.pulsemq.MqException;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.consumer.PartitionException;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.Failure;
import java.time.Duration;
import java.util.List;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;

class RejectedPasswordTest {
  private static final Failure WRONG = Login.rejection("").withCredentialsInvalid(true);
  private static final Failure DISABLED = Login.rejection("").withPrincipalDisabled(true);

  private final RejectedPassword rejected = new RejectedPassword();

  private MqException failAt(int seconds, Failure failure) {
    return rejected.failed(new MqException(failure), Duration.ofSeconds(seconds).toNanos());
  }

  @Test
  void aWrongPasswordIsPermanentAfter30Seconds() {
    assertThat(failAt(0, WRONG).temporary()).isTrue();
    failAt(10, new Failure(Code.OVERLOADED.number, ""));
    assertThat(failAt(29, WRONG).temporary()).isTrue();
    var error = new PartitionException(new Partition("t", 0), failAt(30, WRONG), true);
    assertThat(error.temporary()).isFalse();
    assertThat(error.code()).isEqualTo(Code.UNAUTHENTICATED);
  }

  @Test
  void aSuccessOrAnotherRejectionRestartsTheTime() {
    failAt(0, WRONG);
    rejected.accepted();
    assertThat(failAt(40, WRONG).temporary()).isTrue();
    assertThat(failAt(80, DISABLED).temporary()).isTrue();
    assertThat(failAt(120, DISABLED).temporary()).isTrue();
    assertThat(failAt(160, WRONG).temporary()).isTrue();
  }

  @Test
  void aMemberThatEndsTellsARotationFromAFirstRejection() {
    var first = new MemberEndedException("g", failAt(0, WRONG));
    var rotated = new MemberEndedException("g", failAt(30, WRONG));
    assertThat(RejectedPassword.isPermanent(first)).isFalse();
    assertThat(RejectedPassword.isPermanent(rotated)).isTrue();
  }

  @Test
  void aConsumerWithoutAGroupStaysEnded() throws Exception {
    failAt(0, WRONG);
    Failure permanent = failAt(30, WRONG).details();
    try (var fake = new FakeCluster();
        var client = MqClient.connect(fake.address(1))) {
      fake.on(Command.FETCH, request -> request.fail(permanent));
      var partition = new Partition("t", 0);
      var consumer = client.newConsumer().build();
      Position start = Position.offset(0);
      consumer.assign(List.of(partition), start);
      List<ThrowingCallable> calls =
          List.of(
              () -> consumer.poll(1, Duration.ofMinutes(1)),
              () -> consumer.seek(partition, start),
              () -> consumer.assign(List.of(partition), start),
              () -> consumer.poll(1, Duration.ZERO));
      calls.forEach(call -> assertThatThrownBy(call).hasMessageContaining("consumer has stopped"));
    }
  }

  @Test
  void theErrorOfASignInKeepsItsCause() throws Exception {
    try (var fake = new FakeCluster()) {
      fake.on(
          Command.HELLO,
          each -> FakeCluster.hello(each, FakeCluster.FEATURES, List.of("SCRAM-SHA-256")));
      var builder = MqClient.builder(fake.address(1)).credentials(Credentials.user("u", "p"));
      fake.on(Command.AUTH, request -> request.fail(DISABLED));
      assertThatThrownBy(builder::connect).hasMessageContaining("the user is disabled");
      fake.on(Command.AUTH, request -> request.fail(WRONG));
      assertThatThrownBy(builder::connect)
          .matches(e -> ((MqException) e).details().credentialsInvalid());
    }
  }
}
