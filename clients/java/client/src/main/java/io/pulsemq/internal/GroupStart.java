package io.pulsemq.internal;

import io.pulsemq.Position;
import io.pulsemq.protocol.TopicSelection;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/**
 * Decides where a group starts in a partition that has no offset. A member that starts at the
 * latest message reads all of a partition that is created later, because all its messages are new.
 */
public final class GroupStart {
  private final Metadata metadata;
  private final Position configured;

  /** The partition counts before the member first joined, if it starts at the latest message. */
  private volatile @Nullable Map<UUID, Integer> counts;

  /** Takes the position that the application chose. */
  public GroupStart(Metadata metadata, Position configured) {
    this.metadata = metadata;
    this.configured = configured;
  }

  /** Lists the existing partitions, if that is needed and not done yet. This method blocks. */
  public void prepare() {
    if (configured != Position.LATEST || counts != null) {
      return;
    }
    Map<UUID, Integer> found = new HashMap<>();
    ByteBuffer cursor = ByteBuffer.allocate(0);
    do {
      // Asking for a topic by name could create it.
      var page = Deadline.never().await(metadata.ask(TopicSelection.ALL, List.of(), cursor));
      page.topics().forEach(topic -> found.put(topic.topicId(), topic.partitions().size()));
      cursor = page.cursor();
    } while (cursor.hasRemaining());
    counts = found;
  }

  /** Returns the start position for a partition. */
  public Position of(Membership.Ownership owned) {
    Map<UUID, Integer> known = counts;
    boolean isNew =
        known != null && owned.partition().number() >= known.getOrDefault(owned.topicId(), 0);
    return isNew ? Position.EARLIEST : configured;
  }
}
