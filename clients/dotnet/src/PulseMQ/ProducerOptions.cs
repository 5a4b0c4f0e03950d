namespace PulseMQ;

/// <summary>The codecs of a batch.</summary>
public enum Compression
{
    /// <summary>None.</summary>
    None,

    /// <summary>Gzip.</summary>
    Gzip,

    /// <summary>Snappy.</summary>
    Snappy,

    /// <summary>LZ4.</summary>
    Lz4,

    /// <summary>Zstandard, which this client reads and does not write.</summary>
    Zstd,
}

/// <summary>The settings of a producer.</summary>
public sealed record ProducerOptions
{
    /// <summary>The codec of batches.</summary>
    public Compression Compression { get; init; }

    /// <summary>How long a record waits for others while a batch is unanswered.</summary>
    public TimeSpan Linger { get; init; } = TimeSpan.FromMilliseconds(1);

    /// <summary>The size of a batch before compression. A larger record goes alone.</summary>
    public int BatchBytes { get; init; } = 256 << 10;

    /// <summary>The records of a batch.</summary>
    public int BatchRecords { get; init; } = 8192;

    /// <summary>The bytes that may be without a result.</summary>
    public int BufferBytes { get; init; } = 64 << 20;

    /// <summary>The records that may be without a result.</summary>
    public int BufferRecords { get; init; } = 1 << 20;

    /// <summary>The time from the sending until a record has its result.</summary>
    public TimeSpan DeliveryTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Gives the partition for a key and a count of partitions. It must not block.
    /// </summary>
    public Func<byte[], int, int> Partitioner { get; init; } = Murmur2.Partition;

    internal void Validate()
    {
        if (Compression is < Compression.None or >= Compression.Zstd)
        {
            throw new NotSupportedException(
                $"{Compression} is not written: take Gzip, Snappy or Lz4.");
        }

        Require.Within(Linger, TimeSpan.Zero, TimeSpan.FromHours(1), nameof(Linger));
        Require.Positive(BatchBytes, nameof(BatchBytes));
        Require.Positive(BatchRecords, nameof(BatchRecords));
        Require.Positive(BufferBytes, nameof(BufferBytes));
        Require.Positive(BufferRecords, nameof(BufferRecords));
        Require.Positive(DeliveryTimeout, nameof(DeliveryTimeout));
    }
}
