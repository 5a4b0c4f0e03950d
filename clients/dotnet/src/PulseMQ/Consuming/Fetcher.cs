namespace PulseMQ.Consuming;

/// <summary>What is read ahead of the partitions, within a bound, and its handing out.</summary>
internal sealed class Fetcher
{
    // How long a handler runs on one partition before the others get their turns.
    private static readonly TimeSpan TurnMax = TimeSpan.FromSeconds(1);

    private readonly Dictionary<Partition, Cursor> cursors = [];
    private readonly Queue<Cursor> ready = new();
    private readonly HashSet<Cursor> paused = [];

    // The partitions that have a running handler call. They outlast their cursors.
    private readonly HashSet<Partition> reserved = [];
    private readonly Cluster cluster;
    private long bytes;

    public Fetcher(Cluster cluster, ConsumerOptions options)
    {
        options.Validate();
        (this.cluster, Options) = (cluster, options);
        Changed = new(cluster.Loop);
        Outages = new(cluster, "reading");
        Transport = options.Push
            ? new PushTransport(cluster.Loop, this)
            : new PullTransport(cluster.Loop, this);
    }

    public ConsumerOptions Options { get; }
    public ITransport Transport { get; }
    public Outages<Partition> Outages { get; }

    /// <summary>Receives each range without records that a partition's position has passed.</summary>
    public Action<Partition, long, Place>? OnGap { get; init; }

    /// <summary>The size of the largest recent batch, or 0 before the first one.</summary>
    public int BatchBytes { get; private set; }

    /// <summary>What polls wait for.</summary>
    public Signal Changed { get; }

    public int Count => cursors.Count;
    public long Room => Options.BufferBytes - bytes;

    public bool Has(Partition partition) => cursors.ContainsKey(partition);

    public void Add(Cursor cursor)
    {
        bytes += cursor.Buffer.Bytes;
        Remove(cursor.Partition);
        cursors[cursor.Partition] = cursor;
        Pause(cursor.Partition, cursor.Paused);
    }

    public void Remove(Partition partition)
    {
        if (cursors.Remove(partition, out var cursor))
        {
            cursor.Obsolete = true;
            paused.Remove(cursor);
            DropReadAhead(cursor);
        }
    }

    public void Seek(Partition partition, Place place)
    {
        var old = CursorOf(partition);
        Outages.ReportAgain(partition);
        Add(new(partition, old.TopicId, place) { Paused = old.Paused });
    }

    /// <summary>A paused partition keeps its records until another one needs the space.</summary>
    public void Pause(Partition partition, bool pause)
    {
        var cursor = CursorOf(partition);
        var resumes = cursor.Paused && !pause;
        cursor.Paused = pause;
        if (pause)
        {
            paused.Add(cursor);
            bytes -= cursor.Buffer.Bytes;
            cursor.Buffer.ChargeDecoded();
            bytes += cursor.Buffer.Bytes;
        }
        else if (resumes && cursor.Notice is not null)
        {
            Seek(partition, cursor.Given);
        }
        else if (cursor.IsReading)
        {
            paused.Remove(cursor);
            Enqueue(cursor);
            StartReader(cursor);
        }

        Transport.Refill(cursor);
        Changed.Pulse();
    }

    /// <summary>
    /// Buffers batches, or returns false if they must be read again. Data that was already in
    /// transit may overdraw the buffer by half, so that it is not downloaded twice.
    /// </summary>
    public bool TryReceive(Cursor cursor, ReadOnlyMemory<byte> data)
    {
        if (!cursor.IsReading || (!Options.Push && -Room > Options.BufferBytes / 2))
        {
            return false;
        }

        var from = cursor.Received;
        BatchBytes -= BatchBytes / 8;
        foreach (var batch in RecordBatch.Split(data))
        {
            BatchBytes = Math.Max(BatchBytes, batch.Size);
            cursor.Received = new(batch.NextOffset, batch.LeaderEpoch);
        }

        bytes -= cursor.Buffer.Bytes;
        cursor.Buffer.Add(from, data);
        bytes += cursor.Buffer.Bytes;
        cursor.ChecksumFailures = 0;
        Advance(cursor);
        Enqueue(cursor);
        Recovered(cursor);
        return true;
    }

    public void Recovered(Cursor cursor)
    {
        cursor.Backoff.Reset();
        Outages.Ended(cursor.Partition);
    }

    public void Tell(Cursor cursor, MqException failure, Place? next = null)
    {
        cursor.Notice = (failure, next);
        Enqueue(cursor);
    }

    public void DropReadAhead(Cursor cursor)
    {
        bytes -= cursor.Buffer.Bytes;
        cursor.Buffer = new();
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
            if (cursor.Paused || (reserved.Count > 0 && reserved.Contains(cursor.Partition)))
            {
                ready.Dequeue().Queued = false;
            }
            else if (cursor.Buffer.Decoded.TryDequeue(out var record))
            {
                into.Add(record);
                cursor.Given = Place.After(record);
                if (cursor.Buffer.Decoded.Count == 0)
                {
                    Advance(cursor);
                    ready.Enqueue(ready.Dequeue());
                }
            }
            else if (cursor.Buffer.Next is not null)
            {
                Decode(cursor, cursor.Buffer.OpenNext());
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
                else if (failure.Temporary)
                {
                    cursor.Notice = null;
                    StartReader(cursor);
                }

                throw new PartitionException(cursor.Partition, failure, stopped: next is null)
                {
                    Next = next,
                };
            }
        }

        if (into.Count == 0)
        {
            EvictPaused();
        }

        return into.Count > 0;
    }

    /// <summary>
    /// Adds the buffered records of one partition, and skips that partition until it is released.
    /// With keepTurn, the partition's turn lasts until its stored batch or AddHandlerTime ends it.
    /// </summary>
    public bool TakeAndReserve(List<ConsumerRecord> into, int max, bool keepTurn)
    {
        if (!Take(into, 1))
        {
            return false;
        }

        var cursor = cursors[into[0].Partition];
        while (into.Count < max)
        {
            if (cursor.Buffer.Decoded.TryDequeue(out var record))
            {
                into.Add(record);
                cursor.Given = Place.After(record);
                Advance(cursor);
            }
            else if (cursor.Buffer.Next is not null)
            {
                Decode(cursor, cursor.Buffer.OpenNext());
            }
            else
            {
                break;
            }
        }

        // The partitions take turns.
        if (!keepTurn && ready.Peek() == cursor)
        {
            ready.Enqueue(ready.Dequeue());
        }

        reserved.Add(cursor.Partition);
        return true;
    }

    public void Release(Partition partition)
    {
        reserved.Remove(partition);
        if (cursors.TryGetValue(partition, out var cursor))
        {
            Enqueue(cursor);
        }

        Changed.Pulse();
    }

    /// <summary>
    /// Counts a handler call toward its partition's turn, and ends a turn that has used its time.
    /// </summary>
    public void AddHandlerTime(Partition partition, TimeSpan took)
    {
        if (!ready.TryPeek(out var cursor) || cursor.Partition != partition)
        {
            return;
        }

        cursor.HandledFor += took;
        if (cursor.HandledFor < TurnMax)
        {
            return;
        }

        cursor.HandledFor = TimeSpan.Zero;
        ready.Enqueue(ready.Dequeue());

        // Otherwise each waiting partition could keep a decoded batch, which the buffer doesn't count.
        if (cursor.Buffer.Decoded.TryPeek(out var next))
        {
            cursor.Floor = next.Offset;
            cursor.Buffer.DropDecoded();
        }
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

    private void StartReader(Cursor cursor)
    {
        if (!cursor.HasReader)
        {
            cursor.HasReader = true;
            cluster.Loop.Start(new PartitionReader(cluster, this, cursor).Run);
        }
    }

    /// <summary>
    /// Discards the newest records of paused partitions while they keep the others from reading.
    /// Only an empty poll calls this, because the application otherwise frees space by itself.
    /// </summary>
    private void EvictPaused()
    {
        while (paused.Count < Count
            && Transport.NeedsRoom
            && paused.MaxBy(each => each.Buffer.Bytes) is { Buffer.Bytes: > 0 } old)
        {
            var kept = old.Buffer;
            var next = new Cursor(old.Partition, old.TopicId, old.Given) { Paused = true };
            bytes -= kept.Bytes;
            if (kept.DropNewest() is { } from)
            {
                (next.Buffer, next.Floor, next.Received) = (kept, old.Floor, from);
            }

            old.Buffer = new();
            Add(next);
        }
    }

    /// <summary>Moves a cursor past its finished batch, and past any gap that follows.</summary>
    private void Advance(Cursor cursor)
    {
        var (buffer, before) = (cursor.Buffer, cursor.Buffer.Bytes);
        if (buffer.Decoded.Count > 0)
        {
            return;
        }

        buffer.FindNext();
        if (buffer.BatchEnd.Offset > cursor.Given.Offset)
        {
            OnGap?.Invoke(cursor.Partition, cursor.Given.Offset, buffer.BatchEnd);
            cursor.Given = buffer.BatchEnd;
        }

        if (buffer.Bytes < before)
        {
            bytes -= before - buffer.Bytes;
            Transport.Refill(cursor);
        }
    }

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
        try
        {
            batch.Records(cursor.Partition, cursor.Floor).ForEach(cursor.Buffer.Decoded.Enqueue);
            Advance(cursor);
        }
        catch (MalformedException e)
        {
            Place? next = Options.SkipDamaged ? new(batch.NextOffset) : null;
            Tell(cursor, new(Code.CorruptRecord, e.Message), next);
            DropReadAhead(cursor);
        }
    }
}
