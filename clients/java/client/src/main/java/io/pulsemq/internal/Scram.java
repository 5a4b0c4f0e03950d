package io.pulsemq.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.Credentials;
import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.util.Base64;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.crypto.Mac;
import javax.crypto.SecretKeyFactory;
import javax.crypto.spec.PBEKeySpec;
import javax.crypto.spec.SecretKeySpec;
import org.jspecify.annotations.Nullable;

/** The client's side of one SCRAM-SHA-256 exchange: RFC 5802 and RFC 7677. */
final class Scram {
  private static final Pattern CHALLENGE =
      Pattern.compile("r=([^,]+),s=([^,]+),i=(\\d{1,9})(,.*)?");
  private static final int ITERATIONS_MIN = 4096;
  private static final int ITERATIONS_MAX = 65_536;

  private final String secret;
  private final String nonce;
  private final String firstBare;
  private byte @Nullable [] expectedFinal;

  Scram(Credentials.User user, String nonce) {
    this.secret = user.secret();
    this.nonce = nonce;
    firstBare = "n=" + user.name().replace("=", "=3D").replace(",", "=2C") + ",r=" + nonce;
  }

  String first() {
    return "n,," + firstBare;
  }

  String proof(String challenge) {
    Matcher parts = CHALLENGE.matcher(challenge);
    if (!parts.matches() || !parts.group(1).startsWith(nonce)) {
      throw new MqException(Kind.SECURITY, "the broker's SCRAM challenge is invalid");
    }
    try {
      int iterations =
          Require.within(
              "the SCRAM iteration count",
              Integer.parseInt(parts.group(3)),
              ITERATIONS_MIN,
              ITERATIONS_MAX);
      var spec =
          new PBEKeySpec(
              secret.toCharArray(), Base64.getDecoder().decode(parts.group(2)), iterations, 256);
      byte[] salted =
          SecretKeyFactory.getInstance("PBKDF2WithHmacSHA256").generateSecret(spec).getEncoded();
      String withoutProof = "c=biws,r=" + parts.group(1);
      String transcript = String.join(",", firstBare, challenge, withoutProof);
      byte[] clientKey = hmac(salted, "Client Key");
      byte[] proof = hmac(MessageDigest.getInstance("SHA-256").digest(clientKey), transcript);
      for (int i = 0; i < proof.length; i++) {
        proof[i] ^= clientKey[i];
      }
      Base64.Encoder base64 = Base64.getEncoder();
      expectedFinal =
          ("v=" + base64.encodeToString(hmac(hmac(salted, "Server Key"), transcript)))
              .getBytes(UTF_8);
      return withoutProof + ",p=" + base64.encodeToString(proof);
    } catch (GeneralSecurityException | IllegalArgumentException e) {
      throw new MqException(Kind.SECURITY, "cannot respond to the broker's SCRAM challenge", e);
    }
  }

  void verify(String last) {
    if (!MessageDigest.isEqual(expectedFinal, last.getBytes(UTF_8))) {
      throw new MqException(Kind.SECURITY, "the broker's SCRAM signature is invalid");
    }
  }

  private static byte[] hmac(byte[] key, String text) throws GeneralSecurityException {
    Mac mac = Mac.getInstance("HmacSHA256");
    mac.init(new SecretKeySpec(key, mac.getAlgorithm()));
    return mac.doFinal(text.getBytes(UTF_8));
  }
}
