package io.pulsemq;

/** A partition of a topic. */
public record Partition(String topic, int number) implements Comparable<Partition> {
  @Override
  public int compareTo(Partition other) {
    return topic.equals(other.topic)
        ? Integer.compare(number, other.number)
        : topic.compareTo(other.topic);
  }

  @Override
  public String toString() {
    return topic + "/" + number;
  }
}
