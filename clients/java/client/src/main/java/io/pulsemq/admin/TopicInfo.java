package io.pulsemq.admin;

import java.util.Map;
import java.util.UUID;

/** A topic, with the settings that are in force. */
public record TopicInfo(
    String name, UUID id, int partitions, int replicas, Map<String, String> settings) {}
