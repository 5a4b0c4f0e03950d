using System.Text;

namespace PulseMQ.Producing;

/// <summary>The fields that select a record's partition. An ID replaces a missing key.</summary>
internal readonly record struct Destination(string Topic, int? Partition, byte[]? Key)
{
    /// <summary>Copies the key, because the application can reuse its array.</summary>
    public static Destination Of(ProducerRecord record) => new(
        record.IsScheduled ? Cluster.SchedulePrefix + record.Topic : record.Topic,
        record.IsScheduled ? 0 : record.Partition,
        record.Key?[..] ?? (record.Id?.Length > 0 ? Encoding.UTF8.GetBytes(record.Id) : null));
}

/// <summary>A record whose partition has not been chosen yet.</summary>
internal readonly record struct UnroutedRecord(PendingRecord Record, Destination Destination);
