namespace PulseMQ.Consuming;

/// <summary>
/// Fetches a partition's backlog, and then waits for new messages in a subscription. Older brokers
/// allow too few subscriptions, so they get long polls.
/// </summary>
internal sealed class PullTransport(Loop loop, Fetcher fetcher) : ITransport
{
    private const int FetchesMax = 64;
    private const uint WaitMs = 500;
    private const uint WaitMsInTurns = 50;

    // The cursors that want to fetch. A turn is the number of bytes to request, or 0 after a halt.
    private readonly Dictionary<Cursor, LinkedListNode<TaskCompletionSource<int>>> turns = [];

    // The turns of the cursors that have room for another fetch, in order.
    private readonly LinkedList<TaskCompletionSource<int>> line = new();
    private int fetches;
    private long askedBytes;

    private Tail CaughtUp => field ??= new(loop, fetcher, this);

    /// <summary>A fetch that is waiting for room goes first, so pushes can't starve it.</summary>
    private long RoomForPushes =>
        line.Count > 0 && fetches < FetchesMax ? 0 : fetcher.Room - askedBytes;

    public async Task Read(Cursor cursor, Connection leader)
    {
        var polls = !leader.Hello.Features.Contains("many-subscriptions");
        while (cursor.IsReading && await Turn(cursor) is var size and > 0)
        {
            var waitMs = !polls ? 0 : fetcher.Count > FetchesMax ? WaitMsInTurns : WaitMs;
            var caughtUp = await Fetch(cursor, leader, size, waitMs);
            if (polls)
            {
                cursor.Recovered();
            }
            else if (caughtUp)
            {
                await Wait(cursor, leader);
            }
        }
    }

    public void Halt(Cursor cursor)
    {
        CaughtUp.Halt(cursor);
        if (turns.Remove(cursor, out var turn) && turn.Value.TrySetResult(0))
        {
            turn.List?.Remove(turn);
        }
    }

    public void Refill(Cursor cursor)
    {
        // Half of the buffer is for what is asked for, so quiet partitions cannot take it all.
        var share = fetcher.Options.BufferBytes / 2 / Math.Clamp(fetcher.Count, 1, FetchesMax);
        var size = Math.Clamp(share, 1, fetcher.Options.FetchBytes);
        if (cursor.Bytes <= 2 * size
            && turns.GetValueOrDefault(cursor) is { List: null, Value.Task.IsCompleted: false } turn)
        {
            line.AddLast(turn);
        }

        while (fetches < FetchesMax && askedBytes + size <= fetcher.Room && line.First is { } next)
        {
            fetches++;
            askedBytes += size;
            line.RemoveFirst();
            next.Value.SetResult(size);
        }
    }

    public void Close() => CaughtUp.Close();

    private Task<int> Turn(Cursor cursor)
    {
        var turn = turns[cursor] = new(new());
        Refill(cursor);
        return turn.Value.Task;
    }

    /// <summary>Uses a turn, and returns whether the partition has caught up.</summary>
    private async Task<bool> Fetch(Cursor cursor, Connection leader, int size, uint waitMs)
    {
        var request = new FetchRequest
        {
            TopicId = cursor.TopicId,
            Partition = cursor.Partition.Index,
            LeaderEpoch = Cluster.NoEpoch,
            Offset = cursor.Received.Offset,
            LastEpoch = cursor.Received.Epoch,
            MinBytes = 1,
            MaxWaitMs = waitMs,
            MaxBytes = (uint)size,
            MaxRecords = 0,
        };
        List<FetchResponse> chunks = [];
        try
        {
            var last = await leader.Call<FetchResponse>(request.Write, waitMs, chunk =>
            {
                chunks.Add(chunk);
                return !chunk.More;
            });

            // An empty response must not reset the backoff of a subscription that keeps failing.
            chunks.RemoveAll(chunk => chunk.Batches.IsEmpty);
            chunks.ForEach(chunk => fetcher.Receive(cursor, chunk.Batches));
            return chunks.Count == 0 || cursor.Received.Offset >= last.HighWatermark;
        }
        finally
        {
            fetches--;
            askedBytes -= size;
            Refill(cursor);
        }
    }

    private async Task Wait(Cursor cursor, Connection leader)
    {
        try
        {
            await CaughtUp.Read(cursor, leader);
        }
        catch (MqException e) when (e.Code == Code.TooManySubscriptions)
        {
            await Task.Delay(cursor.Backoff.Next(e));
        }
    }

    /// <summary>
    /// The subscriptions of partitions that have caught up. Their credit limits only the bytes in
    /// transit. A partition whose push doesn't fit returns to fetching, so it starves no other.
    /// </summary>
    private sealed class Tail(Loop loop, Fetcher fetcher, PullTransport pull)
        : PushTransport(loop, fetcher)
    {
        protected override long Credit => Fetcher.Options.BufferBytes;

        public override void Joined(Cursor cursor) => cursor.Recovered();

        public override bool TryReceive(Cursor cursor, ReadOnlyMemory<byte> batches) =>
            cursor.Bytes < Fetcher.Options.FetchBytes
                && (Fetcher.IsEmpty || batches.Length <= pull.RoomForPushes)
                && base.TryReceive(cursor, batches);
    }
}
