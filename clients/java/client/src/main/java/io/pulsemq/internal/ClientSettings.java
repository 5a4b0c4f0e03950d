package io.pulsemq.internal;

import io.pulsemq.Credentials;
import io.pulsemq.Interceptor;
import java.time.Duration;
import java.util.List;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/**
 * The settings from {@link io.pulsemq.MqClient.Builder}.
 *
 * @param keepalive the application's keepalive, or null for the default, which adapts to timeouts
 */
public record ClientSettings(
    List<Address> seeds,
    boolean portMapped,
    String name,
    Duration connectTimeout,
    Duration requestTimeout,
    @Nullable Duration keepalive,
    @Nullable Supplier<SSLContext> tls,
    @Nullable Credentials credentials,
    boolean allowPlaintextToken,
    Interceptor interceptor,
    Payloads payloads) {}
