package io.pulsemq.internal;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.Credentials;
import org.junit.jupiter.api.Test;

/** The exchange of RFC 7677, section 3. */
class ScramTest {
  private static final String NONCE = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
  private static final String CHALLENGE = "r=" + NONCE + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";

  private final Scram scram =
      new Scram(new Credentials.User("user", "pencil"), "rOprNGfwEbeRWgbNEkqO");

  @Test
  void provesAndVerifies() {
    assertThat(scram.first()).isEqualTo("n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
    assertThat(scram.proof(CHALLENGE))
        .isEqualTo("c=biws,r=" + NONCE + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
    scram.verify("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    assertThatThrownBy(() -> scram.verify("v=")).hasMessageContaining("SCRAM signature is invalid");
  }

  @Test
  void rejectsWeakAndForeignChallenges() {
    assertThatThrownBy(() -> scram.proof(CHALLENGE.replace("4096", "4095")))
        .hasMessageContaining("iteration count");
    assertThatThrownBy(() -> scram.proof(CHALLENGE.replace("rOpr", "else")))
        .hasMessageContaining("SCRAM challenge is invalid");
  }
}
