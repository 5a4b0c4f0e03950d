namespace PulseMQ.Consuming;

/// <summary>
/// Reads with FETCH: one long poll for each partition, in turns if there are many.
/// </summary>
internal sealed class PullTransport(Fetcher fetcher) : ITransport
{
    private const int FetchesMax = 64;
    private const uint WaitMs = 500;
    private const uint WaitMsInTurns = 50;

    // Those that wait for their turn, in order. A turn is the bytes to ask for, or 0 for none.
    private readonly List<(Cursor Cursor, TaskCompletionSource<int> Turn)> idle = [];
    private int fetches;
    private long askedBytes;

    public async Task Read(Cursor cursor, Connection leader)
    {
        while (cursor.IsReading && await Turn(cursor) is var size and > 0)
        {
            var request = new FetchRequest
            {
                TopicId = cursor.TopicId,
                Partition = cursor.Partition.Index,
                LeaderEpoch = Cluster.NoEpoch,
                Offset = cursor.Received.Offset,
                LastEpoch = cursor.Received.Epoch,
                MinBytes = 1,
                MaxWaitMs = fetcher.Count > FetchesMax ? WaitMsInTurns : WaitMs,
                MaxBytes = (uint)size,
                MaxRecords = 0,
            };
            List<FetchResponse> chunks = [];
            try
            {
                await leader.Call<FetchResponse>(request.Write, request.MaxWaitMs, chunk =>
                {
                    chunks.Add(chunk);
                    return !chunk.More;
                });
                chunks.ForEach(chunk => fetcher.Receive(cursor, chunk.Batches));
            }
            finally
            {
                fetches--;
                askedBytes -= size;
                Refill();
            }
        }
    }

    public void Halt(Cursor cursor) =>
        idle.RemoveAll(each => each.Cursor == cursor && each.Turn.TrySetResult(0));

    public void Refill()
    {
        // Half of the buffer is for what is asked for, so quiet partitions cannot take it all.
        var share = fetcher.Options.BufferBytes / 2 / Math.Clamp(fetcher.Count, 1, FetchesMax);
        var size = Math.Clamp(share, 1, fetcher.Options.FetchBytes);
        while (fetches < FetchesMax
            && askedBytes + size <= fetcher.Room
            && idle.FindIndex(each => each.Cursor.Bytes <= 2 * size) is var next and >= 0)
        {
            fetches++;
            askedBytes += size;
            idle[next].Turn.SetResult(size);
            idle.RemoveAt(next);
        }
    }

    public void Close() => idle.Clear();

    private Task<int> Turn(Cursor cursor)
    {
        var turn = new TaskCompletionSource<int>();
        idle.Add((cursor, turn));
        Refill();
        return turn.Task;
    }
}
