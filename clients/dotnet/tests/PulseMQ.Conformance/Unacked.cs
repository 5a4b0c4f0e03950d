namespace PulseMQ.Conformance;

/// <summary>The messages that the adapter acks before its next read, and those that a scenario holds.</summary>
internal sealed class Unacked<T>(Func<T, ConsumerRecord> recordOf, Action<T> ack)
    where T : class
{
    private readonly Lock gate = new();
    private readonly List<T> returned = [];
    private readonly Dictionary<(int Partition, long Offset), T> held = [];

    public void Add(T message, Request read)
    {
        lock (gate)
        {
            if (read["hold"] == "true")
            {
                held[(recordOf(message).Partition.Number, recordOf(message).Offset)] = message;
            }
            else
            {
                returned.Add(message);
            }
        }
    }

    public void AckReturned()
    {
        lock (gate)
        {
            returned.ForEach(ack);
            returned.Clear();
        }
    }

    public T Held(Request r, long offset)
    {
        lock (gate)
        {
            return held[(r.Partition.Number, offset)];
        }
    }

    /// <summary>Returns the message that a request settles. The adapter no longer acks it.</summary>
    public T Take(T last, Request r)
    {
        lock (gate)
        {
            var message = r.Number("offset") is { } offset ? Held(r, offset) : last;
            returned.RemoveAll(each => ReferenceEquals(each, message));
            return message;
        }
    }
}
