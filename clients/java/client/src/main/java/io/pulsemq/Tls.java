package io.pulsemq;

import io.pulsemq.MqException.Kind;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import java.util.concurrent.Callable;
import java.util.function.Supplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.jspecify.annotations.Nullable;

/** Factory methods for {@link MqClient.Builder#tls}. Host names are always verified. */
public final class Tls {
  private static final Pattern PKCS8 =
      Pattern.compile("-----BEGIN PRIVATE KEY-----([^-]+)-----END PRIVATE KEY-----");
  private static final char[] NO_PASSWORD = {};

  private Tls() {}

  /** Returns the JVM's default context, which {@code mqs://} uses unless you set another. */
  public static SSLContext system() {
    try {
      return SSLContext.getDefault();
    } catch (GeneralSecurityException e) {
      throw new MqException(Kind.SECURITY, "cannot load the JVM's default SSLContext", e);
    }
  }

  /**
   * Returns TLS settings that trust only the CA certificates in a PEM file. The file is reread for
   * each new connection.
   */
  public static Supplier<SSLContext> pem(Path authorities) {
    return () -> context(authorities, () -> null);
  }

  /**
   * Returns TLS settings that trust only the given CA certificates and present a client
   * certificate. The key must be in unencrypted PKCS #8 format.
   */
  public static Supplier<SSLContext> pem(Path authorities, Path certificate, Path key) {
    return () -> context(authorities, () -> identity(certificate, key));
  }

  private static SSLContext context(Path authorities, Callable<KeyManager @Nullable []> identity) {
    try {
      KeyStore store = emptyStore();
      for (Certificate authority : certificates(authorities)) {
        store.setCertificateEntry("authority-" + store.size(), authority);
      }
      var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
      trust.init(store);
      SSLContext context = SSLContext.getInstance("TLS");
      context.init(identity.call(), trust.getTrustManagers(), null);
      return context;
    } catch (Exception e) {
      throw new MqException(Kind.SECURITY, "cannot load the TLS files", e);
    }
  }

  private static KeyManager[] identity(Path certificate, Path key)
      throws IOException, GeneralSecurityException {
    Matcher pem = PKCS8.matcher(Files.readString(key));
    if (!pem.find()) {
      throw new IOException(
          key + " is not a PKCS #8 key: convert it with openssl pkcs8 -topk8 -nocrypt");
    }
    Certificate[] chain = certificates(certificate);
    var encoded = new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(pem.group(1)));
    var algorithm = KeyFactory.getInstance(chain[0].getPublicKey().getAlgorithm());
    KeyStore store = emptyStore();
    store.setKeyEntry("client", algorithm.generatePrivate(encoded), NO_PASSWORD, chain);
    var keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    keys.init(store, NO_PASSWORD);
    return keys.getKeyManagers();
  }

  private static Certificate[] certificates(Path file)
      throws IOException, GeneralSecurityException {
    try (InputStream in = Files.newInputStream(file)) {
      var found = CertificateFactory.getInstance("X.509").generateCertificates(in);
      if (found.isEmpty()) {
        throw new IOException(file + " contains no certificate");
      }
      return found.toArray(Certificate[]::new);
    }
  }

  private static KeyStore emptyStore() throws IOException, GeneralSecurityException {
    KeyStore store = KeyStore.getInstance("JKS");
    store.load(null, null);
    return store;
  }
}
