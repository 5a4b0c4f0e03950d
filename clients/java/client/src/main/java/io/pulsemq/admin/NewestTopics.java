package io.pulsemq.admin;

import io.pulsemq.protocol.MetadataResponse;
import io.pulsemq.protocol.MetadataTopic;
import java.util.List;

/**
 * The newest list of topics that the attempts of one query have received. A retry may reach a
 * broker that is cut off from the others, and whose list lacks topics.
 */
final class NewestTopics {
  private long epoch;
  private List<MetadataTopic> topics = List.of();

  /** Returns the topics in these pages, unless an earlier attempt had newer ones. */
  List<MetadataTopic> update(List<MetadataResponse> pages) {
    long oldest = pages.stream().mapToLong(MetadataResponse::metadataEpoch).min().orElseThrow();
    if (oldest >= epoch) {
      epoch = oldest;
      topics = pages.stream().flatMap(page -> page.topics().stream()).toList();
    }
    return topics;
  }
}
