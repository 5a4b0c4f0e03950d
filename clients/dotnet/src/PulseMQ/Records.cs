using System.Diagnostics;
using System.Text;

namespace PulseMQ;

/// <summary>A topic name and partition number.</summary>
public readonly record struct Partition(string Topic, int Number)
{
    internal uint Index => (uint)Number;

    /// <inheritdoc/>
    public override string ToString() => $"{Topic}/{Number}";
}

/// <summary>
/// A message header. Headers keep their order, and a name can appear more than once.
/// </summary>
public readonly record struct Header(string Name, byte[]? Value)
{
    /// <summary>Creates a header with a UTF-8 string value.</summary>
    public static Header Of(string name, string value) => new(name, Encoding.UTF8.GetBytes(value));
}

/// <summary>
/// A message to send. In a compacted topic, a null value is a tombstone that deletes the key.
/// </summary>
public sealed record ProducerRecord(string Topic, byte[]? Value)
{
    /// <summary>
    /// Gets the key. Messages with the same key go to the same partition, in order.
    /// </summary>
    public byte[]? Key { get; init; }

    /// <summary>Gets the destination partition, which overrides the key.</summary>
    public int? Partition { get; init; }

    /// <summary>Gets the timestamp in Unix milliseconds. The default is the send time.</summary>
    public long? Timestamp { get; init; }

    /// <summary>
    /// Gets the headers. The prefix <c>mq-</c> is reserved. A consumed message's dead-letter,
    /// schedule, expiration and priority headers are dropped, with a warning for the first expiration
    /// or priority. Other names with that prefix are rejected, including <c>mq-id</c>: set
    /// <see cref="Id"/> instead.
    /// </summary>
    public IReadOnlyList<Header> Headers { get; init; } = [];

    /// <summary>
    /// Gets the deduplication ID. The broker drops messages that repeat the ID within the topic's
    /// <c>dedup.window.ms</c>. If there is no key, the ID selects the partition.
    /// </summary>
    public string? Id { get; init; }

    /// <summary>Gets the time before which the message is not delivered.</summary>
    public DateTimeOffset? DeliverAt { get; init; }

    /// <summary>
    /// Gets the delivery delay, counted from when the broker receives the message.
    /// </summary>
    public TimeSpan Delay { get; init; }

    /// <summary>Gets the time at which the message expires.</summary>
    public DateTimeOffset? ExpiresAt { get; init; }

    /// <summary>
    /// Gets the time to live, counted from the delivery time by this machine's clock.
    /// </summary>
    public TimeSpan Ttl { get; init; }

    /// <summary>
    /// Gets the priority, from 0 to 3. Queue groups deliver higher priorities first.
    /// </summary>
    public int Priority { get; init; }

    /// <summary>The only queue group that receives a replayed dead letter.</summary>
    internal string? ReplayGroup { get; init; }

    internal bool IsScheduled => DeliverAt is not null || Delay != default;

    internal bool HasAttributes =>
        IsScheduled || Id?.Length > 0 || ExpiresAt is not null || Ttl != default || Priority != 0
            || ReplayGroup is not null;
}

/// <summary>
/// The broker's acknowledgment of a stored message. <c>Duplicate</c> is true if the message was
/// already stored by an earlier attempt or under the same ID. A duplicate's offset is -1 if the
/// broker no longer knows it.
/// </summary>
public readonly record struct SendResult(
    Partition Partition, long Offset, long Timestamp, Durability Durability, bool Duplicate)
{
    /// <summary>
    /// Gets whether the message is delayed and therefore has no partition or offset yet.
    /// </summary>
    public bool Scheduled { get; init; }
}

/// <summary>A message read from a topic. Its timestamp is in Unix milliseconds.</summary>
public sealed record ConsumerRecord(
    Partition Partition,
    long Offset,
    long Timestamp,
    byte[]? Key,
    byte[]? Value,
    IReadOnlyList<Header> Headers)
{
    /// <summary>Gets the key decoded as UTF-8, or null if there is no key.</summary>
    public string? KeyText => Decode(Key);

    /// <summary>Gets the value decoded as UTF-8, or null if there is no value.</summary>
    public string? Text => Decode(Value);

    /// <summary>
    /// Gets the trace context that the message was sent in, for use as an activity's parent.
    /// </summary>
    public ActivityContext TraceContext =>
        ActivityContext.TryParse(Header("traceparent"), Header("tracestate"), true, out var parent)
            ? parent
            : default;

    internal int LeaderEpoch { get; init; }

    /// <summary>Returns the value of the last header with this name, decoded as UTF-8.</summary>
    public string? Header(string name) => Decode(Headers.LastOrDefault(h => h.Name == name).Value);

    /// <summary>
    /// Returns the topic, partition and offset. The key and value are omitted, so it is safe to
    /// log.
    /// </summary>
    public override string ToString() => $"{Partition}@{Offset}";

    private static string? Decode(byte[]? bytes) =>
        bytes is null ? null : Encoding.UTF8.GetString(bytes);
}
