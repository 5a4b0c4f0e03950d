# Contains only the two binaries, their licenses and the public CA certificates. It has no shell and runs as non-root.
# deploy/image/context.sh prepares the build context. `make image` runs it and builds the image.
FROM scratch
COPY --chmod=0755 pulsemq pulsectl /bin/
COPY --chmod=0644 ca-certificates.crt /ca-certificates.crt
COPY --chmod=0644 LICENSE THIRD-PARTY-NOTICES /
# A new volume inherits its owner from this directory.
COPY --chown=65532:65532 empty /var/lib/pulsemq
LABEL org.opencontainers.image.title=PulseMQ org.opencontainers.image.licenses=Apache-2.0
ENV PATH=/bin \
    PULSECTL_BROKERS=unix:/var/lib/pulsemq/admin.sock \
    SSL_CERT_FILE=/ca-certificates.crt \
    PULSEMQ_STORAGE_DATA_DIR=/var/lib/pulsemq \
    PULSEMQ_SECURITY_LOGIN=required \
    PULSEMQ_NETWORK_HOST=0.0.0.0 \
    PULSEMQ_ADMIN_HOST=0.0.0.0
USER 65532:65532
VOLUME /var/lib/pulsemq
# The admin, client, cluster and Kafka ports.
EXPOSE 9080 9090 9091 9092
ENTRYPOINT ["pulsemq"]
