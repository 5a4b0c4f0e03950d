package io.pulsemq.admin;

import java.util.Map;

/** A cluster's ID and its broker addresses, keyed by node ID. */
public record ClusterInfo(String id, Map<Long, String> brokers) {}
