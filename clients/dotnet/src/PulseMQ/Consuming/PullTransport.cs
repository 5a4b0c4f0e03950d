namespace PulseMQ.Consuming;

/// <summary>Fetches a partition's backlog, and then waits for new messages in a subscription.</summary>
internal sealed class PullTransport(Loop loop, Fetcher fetcher) : ITransport
{
    private const int FetchesMax = 64;

    // Until a batch has arrived, a fetch reserves the broker's default limit for one.
    private const int UnknownBatchBytes = 1 << 20;

    // The cursors that want to fetch. A turn is the number of reserved bytes, or 0 after a halt.
    private readonly Dictionary<Cursor, LinkedListNode<TaskCompletionSource<int>>> turns = [];

    // The turns of the cursors that have room for another fetch, in order.
    private readonly LinkedList<TaskCompletionSource<int>> line = new();
    private int fetches;
    private long askedBytes;

    public bool NeedsRoom => fetches == 0 && (line.Count > 0 || fetcher.Room < 0);

    /// <summary>Half of the buffer is for fetches in flight, so that pushes find room too.</summary>
    private int AskedBytesMax => fetcher.Options.BufferBytes / 2;

    private int Share => Math.Clamp(
        AskedBytesMax / Math.Clamp(fetcher.Count, 1, FetchesMax), 1, fetcher.Options.FetchBytes);

    /// <summary>A response has at least one batch, however few bytes were requested.</summary>
    private int Reservation => fetcher.BatchBytes > 0
        ? Math.Clamp(fetcher.BatchBytes, Share, fetcher.Options.BufferBytes)
        : Math.Max(Share, Math.Min(UnknownBatchBytes, AskedBytesMax));

    private Tail CaughtUp => field ??= new(loop, fetcher, this);

    /// <summary>A fetch that is waiting for room goes first, so pushes can't starve it.</summary>
    private long RoomForPushes =>
        fetcher.Room - askedBytes - (line.Count > 0 ? Reservation : 0);

    public async Task Read(Cursor cursor, Connection leader)
    {
        while (cursor.IsReading && await Turn(cursor) is var size and > 0)
        {
            if (await Fetch(cursor, leader, size))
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
        if (turns.GetValueOrDefault(cursor) is { Value.Task.IsCompleted: false } turn)
        {
            if (cursor.Paused)
            {
                turn.List?.Remove(turn);
            }
            else if (turn.List is null && cursor.Buffer.Bytes <= 2L * Share)
            {
                line.AddLast(turn);
            }
        }

        var size = Reservation;
        while (HasRoomToFetch(size) && line.First is { } next)
        {
            fetches++;
            askedBytes += size;
            line.RemoveFirst();
            next.Value.SetResult(size);
        }

        CaughtUp.Grant();
        if (NeedsRoom)
        {
            fetcher.Changed.Pulse();
        }
    }

    public void Close() => CaughtUp.Close();

    private bool HasRoomToFetch(int size) =>
        askedBytes + size <= fetcher.Room
            && (fetches == 0 || (fetches < FetchesMax && askedBytes + size <= AskedBytesMax));

    private Task<int> Turn(Cursor cursor)
    {
        var turn = turns[cursor] = new(new());
        Refill(cursor);
        return turn.Value.Task;
    }

    /// <summary>Uses a turn, and returns whether the partition has caught up.</summary>
    private async Task<bool> Fetch(Cursor cursor, Connection leader, int size)
    {
        var request = new FetchRequest
        {
            TopicId = cursor.TopicId,
            Partition = cursor.Partition.Index,
            LeaderEpoch = Cluster.NoEpoch,
            Offset = cursor.Received.Offset,
            LastEpoch = cursor.Received.Epoch,
            MinBytes = 1,
            MaxWaitMs = 0,
            MaxBytes = (uint)Math.Min(size, fetcher.Options.FetchBytes),
            MaxRecords = 0,
        };
        List<FetchResponse> chunks = [];
        try
        {
            var last = await leader.Call<FetchResponse>(request.Write, 0, chunk =>
            {
                chunks.Add(chunk);
                return !chunk.More;
            });

            // An empty response must not reset the backoff of a subscription that keeps failing.
            chunks.RemoveAll(chunk => chunk.Batches.IsEmpty);
            return chunks.TrueForAll(chunk => fetcher.TryReceive(cursor, chunk.Batches))
                && (chunks.Count == 0 || cursor.Received.Offset >= last.HighWatermark);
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
            fetcher.Outages.Retrying(cursor.Partition, e, cursor.Backoff);
            await Task.Delay(cursor.Backoff.Next(e));
        }
    }

    /// <summary>
    /// The subscriptions of partitions that have caught up. Their credit limits the bytes in
    /// transit, and ends once the buffer is overdrawn by a quarter. A partition whose push doesn't
    /// fit returns to fetching, so it starves no other.
    /// </summary>
    private sealed class Tail(Loop loop, Fetcher fetcher, PullTransport pull)
        : PushTransport(loop, fetcher)
    {
        protected override long Credit =>
            (Fetcher.Options.BufferBytes / 4) + 1 + Math.Min(0, Fetcher.Room);

        public override void Joined(Cursor cursor) => Fetcher.Recovered(cursor);

        public override bool Keeps(Cursor cursor, int bytes) =>
            !cursor.Paused
                && cursor.Buffer.Bytes < Fetcher.Options.FetchBytes
                && bytes <= pull.RoomForPushes;
    }
}
