# Builds the image from source, with or without BuildKit. The build context is the repository's root.
# `make image` and releases compile on the host instead, and use only the last stage: see context.sh.
ARG GO_IMAGE=golang:1.27
FROM $GO_IMAGE AS build
COPY . /src
RUN /src/deploy/image/context.sh /context

# Contains only the two binaries, their licenses and the public CA certificates. It has no shell and runs as non-root.
FROM scratch
COPY --from=build /context/pulsemq /context/pulsectl /bin/
COPY --from=build /context/ca-certificates.crt /context/LICENSE /context/THIRD-PARTY-NOTICES /
# A new volume inherits its owner from this directory.
COPY --from=build --chown=65532:65532 /context/empty /var/lib/pulsemq
LABEL org.opencontainers.image.title=PulseMQ org.opencontainers.image.licenses=Apache-2.0
# The broker's settings are only defaults, so a settings file overrides them.
ENV PATH=/bin \
    PULSECTL_BROKERS=unix:/var/lib/pulsemq/admin.sock \
    SSL_CERT_FILE=/ca-certificates.crt \
    PULSEMQ_DEFAULT_STORAGE_DATA_DIR=/var/lib/pulsemq \
    PULSEMQ_DEFAULT_SECURITY_LOGIN=required \
    PULSEMQ_DEFAULT_NETWORK_HOST=0.0.0.0 \
    PULSEMQ_DEFAULT_ADMIN_HOST=0.0.0.0
USER 65532:65532
VOLUME /var/lib/pulsemq
# The admin, client, cluster and Kafka ports.
EXPOSE 9080 9090 9091 9092
# The start period ends as soon as a check passes. It is long because a restart would not shorten a recovery.
HEALTHCHECK --interval=5s --timeout=15s --start-period=24h CMD ["pulsemq", "healthcheck", "--pid", "1"]
ENTRYPOINT ["pulsemq"]
