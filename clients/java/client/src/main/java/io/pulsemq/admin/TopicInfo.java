package io.pulsemq.admin;

import java.util.Map;
import java.util.UUID;

/** A topic and its effective settings. */
public record TopicInfo(
    String name, UUID id, int partitions, int replicas, Map<String, String> settings) {}
