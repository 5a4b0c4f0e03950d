namespace PulseMQ;

/// <summary>A position in a partition.</summary>
public sealed record Position
{
    private Position(OffsetKind? kind, long value) => (Kind, Value) = (kind, value);

    /// <summary>Gets the position of the oldest retained message.</summary>
    public static Position Earliest { get; } = new(OffsetKind.Earliest, 0);

    /// <summary>Gets the end of the partition, where the next message will be written.</summary>
    public static Position Latest { get; } = new(OffsetKind.Latest, 0);

    /// <summary>How it is looked up; null for an offset.</summary>
    internal OffsetKind? Kind { get; }

    internal long Value { get; }

    /// <summary>Returns the position of the message at this offset.</summary>
    public static Position At(long offset) =>
        new(null, Require.Within(offset, 0, long.MaxValue, nameof(offset)));

    /// <summary>
    /// Returns the position of the first message at or after this time, or the end of the partition
    /// if there is none.
    /// </summary>
    public static Position At(DateTimeOffset time) =>
        new(OffsetKind.Timestamp, time.ToUnixTimeMilliseconds());
}
