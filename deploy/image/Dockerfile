# The two programs and the public certificate authorities: no shell, no root.
# deploy/image/context.sh makes the folder that this is built from; `make image` does both.
FROM scratch
COPY --chmod=0755 pulsemq pulsectl /bin/
COPY --chmod=0644 ca-certificates.crt /ca-certificates.crt
# A new volume takes its owner from this folder.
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
# Operators, clients, other nodes, clients of Kafka.
EXPOSE 9080 9090 9091 9092
ENTRYPOINT ["pulsemq"]
