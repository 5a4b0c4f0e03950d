using System.Diagnostics;
using System.Text;

namespace PulseMQ.Producing;

/// <summary>A record from the sending until its result. It has copies of its bytes.</summary>
internal sealed class PendingRecord(ProducerRecord record, Activity? activity = null)
    : TaskCompletionSource<SendResult>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
    public string Topic { get; } =
        record.IsScheduled ? Cluster.SchedulePrefix + record.Topic : record.Topic;

    public int? Partition { get; } = record.IsScheduled ? 0 : record.Partition;

    /// <summary>The id stands in for a missing one.</summary>
    public byte[]? Key { get; } =
        record.Key?[..] ?? (record.Id?.Length > 0 ? Encoding.UTF8.GetBytes(record.Id) : null);

    public bool HasAttributes { get; } = record.HasAttributes;
    public TimeSpan SentAt { get; } = Deadline.Now;
    public long Timestamp { get; } = TimeOf(record);
    public ReadOnlyMemory<byte> Body { get; } =
        RecordBatch.Body(record.Key, record.Value, SentHeaders.Of(record));
    public Activity? Activity => activity;
    public int Size => Body.Length + RecordBatch.RecordOverheadMax;

    public Deadline After(TimeSpan time) => new(SentAt + time);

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
