namespace PulseMQ.Consuming;

/// <summary>
/// One partition's buffered pushes and responses. They stay encoded until the application reaches
/// them, and each counts in full until its last record is taken.
/// </summary>
internal sealed class Prefetched
{
    // The approximate sizes of the objects that hold one frame and one decoded record.
    private const int ChunkOverheadBytes = 224;
    private const int RecordOverheadBytes = 128;

    private readonly LinkedList<Chunk> chunks = new();

    /// <summary>The remaining records of the open batch.</summary>
    public Queue<ConsumerRecord> Decoded { get; } = new();

    /// <summary>The place after the open batch.</summary>
    public Place BatchEnd { get; private set; } = Place.Unknown;

    public long Bytes { get; private set; }

    /// <summary>The next batch that has records, as found by FindNext.</summary>
    public RecordBatch? Next { get; private set; }

    public void Add(Place from, ReadOnlyMemory<byte> batches)
    {
        var chunk = new Chunk(from) { Rest = batches, Bytes = batches.Length + ChunkOverheadBytes };
        chunks.AddLast(chunk);
        Bytes += chunk.Bytes;
    }

    public RecordBatch OpenNext()
    {
        var (chunk, batch) = (chunks.First!.Value, Next!);
        chunk.FromOpenBatch = chunk.Rest;

        // An empty slice would keep the frame alive.
        chunk.Rest = batch.Size < chunk.Rest.Length ? chunk.Rest[batch.Size..] : default;
        (BatchEnd, Next) = (new(batch.NextOffset, batch.LeaderEpoch), null);
        return batch;
    }

    /// <summary>Frees the decoded records, and makes their batch the next one again.</summary>
    public void DropDecoded()
    {
        var chunk = chunks.First!.Value;
        chunk.Rest = chunk.FromOpenBatch;
        BatchEnd = Place.Unknown;
        Decoded.Clear();
        FindNext();
    }

    /// <summary>Frees finished chunks and skips empty batches. Decoded must be empty.</summary>
    public void FindNext()
    {
        while (Next is null && chunks.First?.Value is { } chunk)
        {
            if (chunk.Rest.IsEmpty)
            {
                Bytes -= chunk.Bytes;
                chunks.RemoveFirst();
                continue;
            }

            Next = RecordBatch.First(chunk.Rest);
            if (Next.IsEmpty)
            {
                OpenNext();
            }
        }
    }

    /// <summary>Counts the decoded records too, because a pause may keep them for long.</summary>
    public void ChargeDecoded()
    {
        if (Decoded.Count > 0 && chunks.First?.Value is { ChargedDecoded: false } chunk)
        {
            chunk.ChargedDecoded = true;
            chunk.Bytes += Decoded.Count * RecordOverheadBytes;
            Bytes += Decoded.Count * RecordOverheadBytes;
        }
    }

    /// <summary>Discards the newest chunk and returns its start, unless it is the only one.</summary>
    public Place? DropNewest()
    {
        if (chunks is not { Count: > 1, Last.Value: var newest })
        {
            return null;
        }

        Bytes -= newest.Bytes;
        chunks.RemoveLast();
        return newest.From;
    }

    private sealed class Chunk(Place from)
    {
        public Place From => from;
        public ReadOnlyMemory<byte> Rest { get; set; }
        public ReadOnlyMemory<byte> FromOpenBatch { get; set; }
        public long Bytes { get; set; }
        public bool ChargedDecoded { get; set; }
    }
}
