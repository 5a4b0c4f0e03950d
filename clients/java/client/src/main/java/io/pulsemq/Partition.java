package io.pulsemq;

/** A topic name and partition number. */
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
