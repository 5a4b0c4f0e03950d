using System.Diagnostics;
using System.Text;

namespace PulseMQ;

/// <summary>A partition of a topic.</summary>
public readonly record struct Partition(string Topic, int Number)
{
    internal uint Index => (uint)Number;

    /// <inheritdoc/>
    public override string ToString() => $"{Topic}/{Number}";
}

/// <summary>A header of a record. Headers keep their order, and names may repeat.</summary>
public readonly record struct Header(string Name, byte[]? Value)
{
    /// <summary>A header whose value is text in UTF-8.</summary>
    public static Header Of(string name, string value) => new(name, Encoding.UTF8.GetBytes(value));
}

/// <summary>A record to send. In a compacted topic a null value deletes the key.</summary>
public sealed record ProducerRecord(string Topic, byte[]? Value)
{
    /// <summary>Records with one key go to one partition, in order.</summary>
    public byte[]? Key { get; init; }

    /// <summary>The partition, whatever the key is.</summary>
    public int? Partition { get; init; }

    /// <summary>Unix milliseconds; the time of the sending by default.</summary>
    public long? Timestamp { get; init; }

    /// <summary>Names that begin with mq- are refused; a dead letter's are left out.</summary>
    public IReadOnlyList<Header> Headers { get; init; } = [];

    /// <summary>
    /// Within the topic's dedup.window.ms only the first record with an id is stored. Without a key
    /// it chooses the partition.
    /// </summary>
    public string? Id { get; init; }

    /// <summary>Before which nobody gets it.</summary>
    public DateTimeOffset? DeliverAt { get; init; }

    /// <summary>The same, from its arrival at the broker.</summary>
    public TimeSpan Delay { get; init; }

    /// <summary>From which on nobody gets it.</summary>
    public DateTimeOffset? ExpiresAt { get; init; }

    /// <summary>The same, from when it is due, by this machine's clock.</summary>
    public TimeSpan Ttl { get; init; }

    /// <summary>For queue groups, 0 to 3; higher goes first.</summary>
    public int Priority { get; init; }

    internal bool IsScheduled => DeliverAt is not null || Delay != default;

    internal bool HasAttributes =>
        IsScheduled || Id?.Length > 0 || ExpiresAt is not null || Ttl != default || Priority != 0;
}

/// <summary>
/// The broker's word that a record is stored. A duplicate was stored by an earlier attempt, or
/// under its id, and is there once; its offset is -1 if the broker no longer knows it.
/// </summary>
public readonly record struct SendResult(
    Partition Partition, long Offset, long Timestamp, Durability Durability, bool Duplicate)
{
    /// <summary>It waits for its time, and has no partition and offset yet.</summary>
    public bool Scheduled { get; init; }
}

/// <summary>A record that was read. Its timestamp is in Unix milliseconds.</summary>
public sealed record ConsumerRecord(
    Partition Partition,
    long Offset,
    long Timestamp,
    byte[]? Key,
    byte[]? Value,
    IReadOnlyList<Header> Headers)
{
    /// <summary>The key as UTF-8.</summary>
    public string? KeyText => Decode(Key);

    /// <summary>The value as UTF-8.</summary>
    public string? Text => Decode(Value);

    /// <summary>The trace that it was sent in, as the parent of an activity.</summary>
    public ActivityContext TraceContext =>
        ActivityContext.TryParse(Header("traceparent"), Header("tracestate"), true, out var parent)
            ? parent
            : default;

    internal int LeaderEpoch { get; init; }

    /// <summary>The value of the last header of this name, as UTF-8.</summary>
    public string? Header(string name) => Decode(Headers.LastOrDefault(h => h.Name == name).Value);

    /// <summary>Where it is, and nothing of what it holds.</summary>
    public override string ToString() => $"{Partition}@{Offset}";

    private static string? Decode(byte[]? bytes) =>
        bytes is null ? null : Encoding.UTF8.GetString(bytes);
}
