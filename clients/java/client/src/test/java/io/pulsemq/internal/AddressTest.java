package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class AddressTest {
  @Test
  void readsLists() {
    assertThat(Address.parseSeeds("mq://a:1, b,[::1]:2").addresses())
        .hasToString("[a:1, b:9090, [::1]:2]");
    assertThat(Address.parseSeeds("a").tls()).isFalse();
    assertThat(Address.parseSeeds("mqs://a,mqs://b").tls()).isTrue();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "a,",
        "http://a",
        "a:0",
        "a:65536",
        "a/path",
        "a?x=1",
        "::1",
        "mq://a,mqs://b",
        "mq://me:hidden@a"
      })
  void refuses(String text) {
    assertThatThrownBy(() -> Address.parseSeeds(text))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageNotContaining("hidden");
  }
}
