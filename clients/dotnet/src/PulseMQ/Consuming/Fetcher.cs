namespace PulseMQ.Consuming;

/// <summary>What is read ahead of the partitions, within a bound, and its handing out.</summary>
internal sealed class Fetcher
{
    private readonly Dictionary<Partition, Cursor> cursors = [];
    private readonly Queue<Cursor> ready = new();
    private readonly Cluster cluster;
    private long bytes;

    public Fetcher(Cluster cluster, ConsumerOptions options)
    {
        options.Validate();
        (this.cluster, Options) = (cluster, options);
        Changed = new(cluster.Loop);
        Transport = options.Push
            ? new PushTransport(cluster.Loop, this)
            : new PullTransport(cluster.Loop, this);
    }

    public ConsumerOptions Options { get; }
    public ITransport Transport { get; }

    /// <summary>What polls wait for.</summary>
    public Signal Changed { get; }

    public int Count => cursors.Count;
    public long Room => Options.BufferBytes - bytes;
    public bool IsEmpty => bytes == 0;

    public bool Has(Partition partition) => cursors.ContainsKey(partition);

    public void Add(Cursor cursor)
    {
        Remove(cursor.Partition);
        cursors[cursor.Partition] = cursor;
        Enqueue(cursor);
        cluster.Loop.Start(new PartitionReader(cluster, this, cursor).Run);
    }

    public void Remove(Partition partition)
    {
        if (cursors.Remove(partition, out var cursor))
        {
            cursor.Obsolete = true;
            DropReadAhead(cursor);
        }
    }

    public void Seek(Partition partition, Place place)
    {
        var old = CursorOf(partition);
        Add(new(partition, old.TopicId, place) { Paused = old.Paused });
    }

    /// <summary>A paused partition gives its share of the buffer back.</summary>
    public void Pause(Partition partition, bool paused)
    {
        var cursor = CursorOf(partition);
        if (cursor.Paused != paused)
        {
            cursor.Paused = paused;
            Seek(partition, cursor.Given);
        }
    }

    public void Receive(Cursor cursor, ReadOnlyMemory<byte> data)
    {
        foreach (var batch in cursor.IsReading ? RecordBatch.Split(data) : [])
        {
            cursor.Batches.Enqueue(batch);
            cursor.Bytes += batch.Size;
            bytes += batch.Size;
            cursor.Received = new(batch.NextOffset, batch.LeaderEpoch);
            cursor.ChecksumFailures = 0;
            Enqueue(cursor);
        }

        cursor.Recovered();
    }

    public void Tell(Cursor cursor, MqException failure, Place? next = null)
    {
        cursor.Notice = (failure, next);
        Enqueue(cursor);
    }

    public void DropReadAhead(Cursor cursor)
    {
        bytes -= cursor.Bytes;
        cursor.Bytes = 0;
        cursor.Batches.Clear();
        cursor.Decoded.Clear();
        Transport.Halt(cursor);
        Transport.Refill(cursor);
    }

    /// <summary>
    /// Adds what is there, up to a count. A notice is thrown when it comes first.
    /// </summary>
    public bool Take(List<ConsumerRecord> into, int max)
    {
        while (into.Count < max && ready.TryPeek(out var cursor))
        {
            if (cursor.Decoded.TryDequeue(out var record))
            {
                into.Add(record);
                cursor.Given = Place.After(record);
                if (cursor.Decoded.Count == 0)
                {
                    ready.Enqueue(ready.Dequeue());
                }
            }
            else if (cursor.Batches.TryDequeue(out var batch))
            {
                Decode(cursor, batch);
            }
            else if (cursor.Obsolete || cursor.Notice is not var (failure, next))
            {
                ready.Dequeue().Queued = false;
            }
            else if (into.Count > 0)
            {
                break;
            }
            else
            {
                ready.Dequeue().Queued = false;
                if (next is { } place)
                {
                    Seek(cursor.Partition, place);
                }

                throw new PartitionException(cursor.Partition, failure, stopped: next is null)
                {
                    Next = next,
                };
            }
        }

        return into.Count > 0;
    }

    public void Close()
    {
        cursors.Keys.ToList().ForEach(Remove);
        Transport.Close();
        Changed.Pulse();
    }

    private Cursor CursorOf(Partition partition) =>
        cursors.GetValueOrDefault(partition)
            ?? throw new InvalidOperationException(
                $"{partition} is not assigned to this consumer.");

    private void Enqueue(Cursor cursor)
    {
        if (!cursor.Queued)
        {
            cursor.Queued = true;
            ready.Enqueue(cursor);
            Changed.Pulse();
        }
    }

    private void Decode(Cursor cursor, RecordBatch batch)
    {
        cursor.Bytes -= batch.Size;
        bytes -= batch.Size;
        try
        {
            batch.Records(cursor.Partition, cursor.Floor).ForEach(cursor.Decoded.Enqueue);
            Transport.Refill(cursor);
        }
        catch (MalformedException e)
        {
            Place? next = Options.SkipDamaged ? new(batch.NextOffset) : null;
            Tell(cursor, new(Code.CorruptRecord, e.Message), next);
            DropReadAhead(cursor);
        }
    }
}
