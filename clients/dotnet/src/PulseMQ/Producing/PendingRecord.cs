using System.Diagnostics;
using System.Text;

namespace PulseMQ.Producing;

/// <summary>A record from its send until its result. Encode copies its bytes.</summary>
internal sealed class PendingRecord(ProducerRecord record, int bodySize, Activity? activity)
    : TaskCompletionSource<SendResult>(TaskCreationOptions.RunContinuationsAsynchronously)
{
    private byte[]? bytes;
    private int offset;
    private BlockPool.Block? block;

    /// <summary>Creates a record that is already encoded, in an array of its own.</summary>
    public PendingRecord(ProducerRecord record, Activity? activity = null)
        : this(record, new RecordBody(record), activity)
    {
    }

    private PendingRecord(ProducerRecord record, RecordBody body, Activity? activity)
        : this(record, body.Size, activity) => Encode(body, null);

    public string Topic { get; } =
        record.IsScheduled ? Cluster.SchedulePrefix + record.Topic : record.Topic;

    public int? Partition { get; } = record.IsScheduled ? 0 : record.Partition;

    /// <summary>The id stands in for a missing one.</summary>
    public byte[]? Key { get; } =
        record.Key?[..] ?? (record.Id?.Length > 0 ? Encoding.UTF8.GetBytes(record.Id) : null);

    public bool HasAttributes { get; } = record.HasAttributes;
    public TimeSpan SentAt { get; } = Deadline.Now;
    public long Timestamp { get; } = TimeOf(record);
    public int BodySize => bodySize;

    /// <summary>The encoded body. Reading it before Encode or after Release throws.</summary>
    public ReadOnlySpan<byte> Body => new(bytes, offset, bodySize);

    public Activity? Activity => activity;
    public int Size => bodySize + RecordBatch.RecordOverheadMax;

    public Deadline After(TimeSpan time) => new(SentAt + time);

    /// <summary>Copies the body, into the pool if possible. Later calls do nothing.</summary>
    public void Encode(in RecordBody body, BlockPool? pool)
    {
        if (bytes is null)
        {
            block = pool?.Retain(bodySize);
            bytes = block?.Array ?? GC.AllocateUninitializedArray<byte>(bodySize);
            var output = block?.Output ?? new(bytes);
            offset = output.Length;
            body.WriteTo(output);
        }
    }

    /// <summary>Frees the body.</summary>
    public void Release(BlockPool pool)
    {
        if (block is not null)
        {
            pool.Release(block);
        }

        (bytes, block) = (null, null);
    }

    public void Succeed(SendResult result)
    {
        activity?.Stop();
        SetResult(result);
    }

    public void Fail(SendException failure)
    {
        Telemetry.Fail(activity, failure);
        activity?.Stop();
        SetException(failure);
    }

    private static long TimeOf(ProducerRecord record) =>
        record.Timestamp is { } given
            ? Require.Within(given, 0, long.MaxValue, nameof(Timestamp))
            : DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
}

/// <summary>Records that are sent together, and what has become of the attempts.</summary>
internal sealed class PendingBatch(List<PendingRecord> records)
{
    public List<PendingRecord> Records => records;

    public bool HasAttributes => records.Exists(record => record.HasAttributes);

    /// <summary>It never changes while the batch may be stored.</summary>
    public Sequence? Sequence { get; set; }

    public ProduceResponse? Answer { get; set; }
    public MqException? Failure { get; set; }
    public bool InFlight { get; set; }
    public bool MaybeStored { get; set; }
    public int Attempts { get; set; }
    public int Corruptions { get; set; }

    /// <summary>An expired batch is reported, but stays in line until its attempt ends.</summary>
    public bool Reported => records[0].Task.IsCompleted;
}
