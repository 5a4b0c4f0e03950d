namespace PulseMQ;

/// <summary>The compression codec of a batch.</summary>
public enum Compression
{
    /// <summary>No compression.</summary>
    None,

    /// <summary>Gzip compression.</summary>
    Gzip,

    /// <summary>Snappy compression.</summary>
    Snappy,

    /// <summary>LZ4 compression.</summary>
    Lz4,

    /// <summary>Zstandard compression. Writing it needs the native library libzstd.</summary>
    Zstd,
}

/// <summary>The settings of a <see cref="Producer"/>.</summary>
public sealed record ProducerOptions
{
    /// <summary>Gets the compression codec for batches. The default is no compression.</summary>
    public Compression Compression { get; init; }

    /// <summary>
    /// Gets how long a message can wait for its batch to fill. A message waits only while its own
    /// partition, or at least four others, have requests in flight. By default, the linger is
    /// 1 ms, and up to 25 ms while thousands of messages are pending on many partitions. A value
    /// that you set is exact.
    /// </summary>
    public TimeSpan Linger
    {
        get => FixedLinger ?? Producing.Linger.DefaultMin;
        init => FixedLinger = value;
    }

    /// <summary>
    /// Gets the maximum batch size in bytes, before compression. A larger message is sent in its
    /// own batch. The default is 256 KiB.
    /// </summary>
    public int BatchBytes { get; init; } = 256 << 10;

    /// <summary>Gets the maximum number of messages in a batch. The default is 8,192.</summary>
    public int BatchRecords { get; init; } = 8192;

    /// <summary>
    /// Gets the maximum size of all unacknowledged messages, in bytes. The default is 64 MiB.
    /// Partly used blocks can take as much memory again. Once a partition has stalled for a
    /// second, they take at most 1 MiB plus an eighth of this size.
    /// </summary>
    public int BufferBytes { get; init; } = 64 << 20;

    /// <summary>
    /// Gets the maximum number of unacknowledged messages. The default is 1,048,576.
    /// </summary>
    public int BufferRecords { get; init; } = 1 << 20;

    /// <summary>
    /// Gets how long a send can take, including retries. The default is 30 seconds.
    /// </summary>
    public TimeSpan DeliveryTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Gets the function that maps a key and a partition count to a partition. A producer makes one
    /// call at a time, on the thread pool. While a call blocks, later messages for the same topic
    /// wait, so that they stay in order.
    /// </summary>
    public Func<byte[], int, int> Partitioner { get; init; } = Murmur2.Partition;

    /// <summary>The linger that the application has set, if any.</summary>
    internal TimeSpan? FixedLinger { get; init; }

    /// <summary>False for a requester, because a request that stops waiting fails by itself.</summary>
    internal bool ReportsFailures { get; init; } = true;

    /// <summary>
    /// Whether disposing leaves failed sends for the client's close to report. A service container
    /// stops disposing at the first exception, so it would not flush the other producers.
    /// </summary>
    internal bool Hosted { get; init; }

    internal void Validate()
    {
        if (Compression is < Compression.None or > Compression.Zstd)
        {
            throw new NotSupportedException(
                $"This client cannot compress with {Compression}: use Gzip, Snappy, Lz4 or Zstd.");
        }

        if (Compression == Compression.Zstd && !NativeZstd.IsAvailable)
        {
            throw new NotSupportedException(
                "Compressing with Zstd needs libzstd: install it, or use Gzip, Snappy or Lz4.");
        }

        Require.Within(Linger, TimeSpan.Zero, TimeSpan.FromHours(1), nameof(Linger));
        Require.Positive(BatchBytes, nameof(BatchBytes));
        Require.Positive(BatchRecords, nameof(BatchRecords));
        Require.Positive(BufferBytes, nameof(BufferBytes));
        Require.Positive(BufferRecords, nameof(BufferRecords));
        Require.Positive(DeliveryTimeout, nameof(DeliveryTimeout));
    }
}
