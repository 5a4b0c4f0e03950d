namespace PulseMQ;

/// <summary>A place in a partition.</summary>
public sealed record Position
{
    private Position(OffsetKind? kind, long value) => (Kind, Value) = (kind, value);

    /// <summary>The first record that is still kept.</summary>
    public static Position Earliest { get; } = new(OffsetKind.Earliest, 0);

    /// <summary>Where the next record will be.</summary>
    public static Position Latest { get; } = new(OffsetKind.Latest, 0);

    /// <summary>How it is looked up; null for an offset.</summary>
    internal OffsetKind? Kind { get; }

    internal long Value { get; }

    /// <summary>The record with this offset.</summary>
    public static Position At(long offset) =>
        new(null, Require.Within(offset, 0, long.MaxValue, nameof(offset)));

    /// <summary>The first record at or after this time; the end if there is none.</summary>
    public static Position At(DateTimeOffset time) =>
        new(OffsetKind.Timestamp, time.ToUnixTimeMilliseconds());
}
