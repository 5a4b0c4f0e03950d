package io.pulsemq.spring.boot;

import io.pulsemq.Credentials;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.context.properties.source.InvalidConfigurationPropertyValueException;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.util.StringUtils;

/** The connection details from the properties. Containers replace only the addresses. */
record PropertiesMqConnectionDetails(
    MqProperties properties,
    ObjectProvider<SslBundles> bundles,
    List<MqContainerConnectionDetails> containers)
    implements MqConnectionDetails {
  @Override
  public List<String> getBootstrapServers() {
    if (containers.isEmpty()) {
      return properties.bootstrapServers();
    }
    boolean tls = properties.bootstrapServers().stream().anyMatch(each -> each.contains("mqs://"));
    return containers.stream().map(each -> (tls ? "mqs://" : "") + each.getAddress()).toList();
  }

  @Override
  public boolean isPortMapped() {
    return !containers.isEmpty();
  }

  @Override
  public @Nullable Credentials getCredentials() {
    MqProperties.Security security = properties.security();
    if (Boolean.FALSE.equals(security.enabled())) {
      return null;
    }
    boolean user = StringUtils.hasText(security.username());
    boolean token = StringUtils.hasText(security.tokenFile());
    if (user != StringUtils.hasText(security.password()) || user && token) {
      throw new InvalidConfigurationPropertyValueException(
          "mq.security.username",
          security.username(),
          "Set either both username and password, or only token-file.");
    }
    if (token) {
      return Credentials.token(() -> read(Path.of(security.tokenFile())));
    }
    return user ? Credentials.user(security.username(), security.password()) : null;
  }

  @Override
  public @Nullable SslBundle getSslBundle() {
    Boolean enabled = properties.security().enabled();
    String name = properties.ssl().bundle();
    if (StringUtils.hasText(name) && !Boolean.FALSE.equals(enabled)) {
      return bundles.getObject().getBundle(name);
    }
    return Boolean.TRUE.equals(enabled) ? SslBundle.systemDefault() : null;
  }

  private static String read(Path file) {
    try {
      return Files.readString(file).strip();
    } catch (IOException e) {
      throw new UncheckedIOException("cannot read mq.security.token-file " + file, e);
    }
  }
}
