namespace PulseMQ.Consuming;

/// <summary>The next offset to read, and the leader epoch of the record before it.</summary>
internal readonly record struct Place(long Offset, int Epoch = Cluster.NoEpoch)
{
    public static readonly Place Unknown = new(-1);

    public static Place After(ConsumerRecord record) => new(record.Offset + 1, record.LeaderEpoch);
}

/// <summary>
/// One run of reading a partition; from its earliest record if the place is unknown. A seek or an
/// eviction replaces it, so that what is on its way for it is dropped.
/// </summary>
internal sealed class Cursor(Partition partition, Guid topicId, Place place)
{
    public Partition Partition => partition;
    public Backoff Backoff { get; } = Backoff.Retry();
    public Prefetched Buffer { get; set; } = new();

    /// <summary>Empty until it is known. An offset means nothing in a namesake.</summary>
    public Guid TopicId { get; set; } = topicId;

    /// <summary>After the last record that the application was given, and any gap after it.</summary>
    public Place Given { get; set; } = place;

    /// <summary>The first batch may begin before this offset.</summary>
    public long Floor { get; set; } = place.Offset;

    /// <summary>Behind the last batch that was received.</summary>
    public Place Received { get; set; } = place;

    /// <summary>Told after the records before it; reading goes on at Next, or stops.</summary>
    public (MqException Failure, Place? Next)? Notice { get; set; }

    /// <summary>The end of the backoff after a temporary error.</summary>
    public Deadline ResumeAt { get; set; }

    /// <summary>Whether a PartitionReader is running.</summary>
    public bool HasReader { get; set; }

    /// <summary>How long a handler has run on this partition since it last ended its turn.</summary>
    public TimeSpan HandledFor { get; set; }

    public int ChecksumFailures { get; set; }
    public bool Paused { get; set; }
    public bool Obsolete { get; set; }
    public bool Queued { get; set; }
    public bool IsReading => !Obsolete && Notice is null;
}
