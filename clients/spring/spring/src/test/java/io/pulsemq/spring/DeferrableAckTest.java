package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class DeferrableAckTest extends BrokerFixture {
  private static final CommitProxy PROXY = new CommitProxy();

  @Override
  String address() {
    return PROXY.address();
  }

  @AfterAll
  static void stopProxy() throws IOException {
    PROXY.close();
  }

  @ParameterizedTest
  @CsvSource({"BATCH, true", "RECORD, false", "TIME, true"})
  void onlyAnAckThatNobodyAwaitsIsDeferrable(AckMode mode, boolean deferrable) {
    properties.setAckMode(mode);
    send("a");
    listen(true, seen::add);
    eventually(() -> committed() == 1);
    assertThat(PROXY.settleDeferrable).isEqualTo(deferrable);
  }
}
