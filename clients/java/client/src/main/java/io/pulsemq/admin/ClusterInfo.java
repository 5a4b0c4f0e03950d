package io.pulsemq.admin;

import java.util.Map;

/** A cluster, with the addresses of its brokers by their ids. */
public record ClusterInfo(String id, Map<Long, String> brokers) {}
