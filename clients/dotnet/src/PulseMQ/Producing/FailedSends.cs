namespace PulseMQ.Producing;

/// <summary>
/// A client's failed sends, kept until a flush or close checks whether the application has received
/// their errors. Each failure is reported at most once.
/// </summary>
internal sealed class FailedSends(Lock gate)
{
    // This many take about 20 MB. Older failures are only counted, so they are reported even if the
    // application awaits them later.
    internal const int KeptMax = 1 << 16;

    private Queue<(Tally Producer, PendingRecord Record)> kept = new();
    private Tally client = new();

    /// <summary>Adds a record that has failed. The caller must hold the gate.</summary>
    public void Add(Tally producer, PendingRecord record)
    {
        while (kept.TryPeek(out var oldest) && (kept.Count == KeptMax || oldest.Record.ErrorReceived))
        {
            Count(kept.Dequeue());
        }

        kept.Enqueue((producer, record));
        producer.Kept++;
    }

    /// <summary>Throws for the unreceived errors of one producer, or of all if it is null.</summary>
    public async Task Report(Tally? producer, CancellationToken cancel = default)
    {
        HashSet<PendingRecord> due;
        lock (gate)
        {
            if (producer is { Kept: 0, Count: 0 })
            {
                return;
            }

            due = [.. kept.Where(f => producer is null || f.Producer == producer).Select(f => f.Record)];
        }

        // Code that is awaiting a send may not have resumed yet. The time is counted in steps, so
        // that a pause of this process uses up only one of them.
        const int Steps = 20;
        for (var step = 0; step < Steps && !due.All(record => record.ErrorReceived); step++)
        {
            await Task.Delay(Deadline.Grace / Steps, cancel).ConfigureAwait(false);
        }

        lock (gate)
        {
            foreach (var failure in kept.Where(each => due.Contains(each.Record)))
            {
                Count(failure);
            }

            kept = new(kept.Where(each => !due.Contains(each.Record)));
            if ((producer is null ? TakeAll() : Take(producer)) is { } error)
            {
                throw error;
            }
        }
    }

    private void Count((Tally Producer, PendingRecord Record) failure)
    {
        var (producer, record) = failure;
        producer.Kept--;
        if (!record.ErrorReceived)
        {
            DropIfReported(producer);
            producer.Add(record.Error);
            client.Add(record.Error);
        }
    }

    private SendsFailedException? TakeAll()
    {
        var all = client;
        client = new();
        return all.ToException();
    }

    private SendsFailedException? Take(Tally producer)
    {
        DropIfReported(producer);
        var error = producer.ToException();
        client.Remove(producer.Count);
        producer.Remove(producer.Count);
        return error;
    }

    /// <summary>Resets a producer's count if the client's close has already reported it.</summary>
    private void DropIfReported(Tally producer)
    {
        if (producer.Total != client)
        {
            producer.Remove(producer.Count);
            producer.Total = client;
        }
    }

    /// <summary>A count of errors that the application has not received.</summary>
    internal sealed class Tally
    {
        private SendException? first;

        public long Count { get; private set; }

        /// <summary>How many of a producer's failures are still kept, and not counted yet.</summary>
        public int Kept { get; set; }

        /// <summary>The client's tally that includes this producer's count.</summary>
        public Tally? Total { get; set; }

        public void Add(SendException error) => (Count, first) = (Count + 1, first ?? error);

        public void Remove(long count) => (Count, first) = (Count - count, Count == count ? null : first);

        public SendsFailedException? ToException() => first is null ? null : new(Count, first);
    }
}
