namespace PulseMQ.Consuming;

/// <summary>
/// Reads with SUBSCRIBE: one subscription for each leader, with a share of the room.
/// </summary>
internal sealed class PushTransport(Loop loop, Fetcher fetcher) : ITransport
{
    private readonly Dictionary<Connection, Subscription> subscriptions = [];
    private readonly Dictionary<uint, Flow> byCookie = [];
    private uint cookies;

    public async Task Read(Cursor cursor, Connection leader)
    {
        var id = cursor.IsReading ? await Subscribe(leader) : 0;
        if (!cursor.IsReading)
        {
            return;
        }

        var added = new SubscribePartition
        {
            TopicId = cursor.TopicId,
            Partition = cursor.Partition.Index,
            LeaderEpoch = Cluster.NoEpoch,
            Offset = cursor.Received.Offset,
            LastEpoch = cursor.Received.Epoch,
            Cookie = ++cookies,
        };
        var removal = Request(id) with
        {
            Remove = [new() { TopicId = added.TopicId, Partition = added.Partition }],
        };
        var flow = byCookie[added.Cookie] = new(cursor, leader, removal, new());
        try
        {
            Refill();
            var request = removal with { Add = [added] };
            var answer = await leader.Call<SubscribeResponse>(request.Write);
            MqException.ThrowIfSet(answer.Errors is [var refused] ? refused.Error : null);
            await flow.End.Task;
        }
        finally
        {
            byCookie.Remove(added.Cookie);
        }
    }

    public void Halt(Cursor cursor)
    {
        foreach (var flow in byCookie.Values.Where(f => f.Cursor == cursor && f.End.TrySetResult()))
        {
            flow.Remove();
        }
    }

    /// <summary>Waits until a credit would double, so that not each push has a CREDIT.</summary>
    public void Refill()
    {
        foreach (var (leader, subscription) in subscriptions)
        {
            var share = (fetcher.Room + subscriptions.Count - 1) / subscriptions.Count;
            var more = share - subscription.Credit;
            if (subscription.Id.IsCompletedSuccessfully && more > Math.Max(0, subscription.Credit))
            {
                subscription.Credit = share;
                leader.Credit(new() { Subscription = subscription.Id.Result, Bytes = (ulong)more });
            }
        }
    }

    public void Close()
    {
        foreach (var (leader, subscription) in subscriptions)
        {
            Loop.Forget(loop.Run(async () =>
            {
                var request = Request(await subscription.Id) with { Close = true };
                leader.Unsubscribe(request.Subscription);
                await leader.Call<SubscribeResponse>(request.Write);
            }));
        }

        subscriptions.Clear();
    }

    private static SubscribeRequest Request(ulong id) =>
        new() { Subscription = id, Add = [], Remove = [], CreditBytes = 0, Close = false };

    private async Task<ulong> Subscribe(Connection leader)
    {
        if (!subscriptions.TryGetValue(leader, out var subscription))
        {
            var id = leader.Subscribe<SubscribeResponse>(
                Request(0).Write,
                frame => Delivered(leader, frame.As<DeliverPush>()),
                failure => Ended(leader, failure));
            subscriptions[leader] = subscription = new(id);
        }

        try
        {
            return await subscription.Id;
        }
        catch (MqException)
        {
            subscriptions.Remove(leader);
            throw;
        }
    }

    private void Delivered(Connection leader, DeliverPush push)
    {
        subscriptions.GetValueOrDefault(leader)?.Credit -= push.Batches.Length;
        if (byCookie.GetValueOrDefault(push.Cookie) is { End.Task.IsCompleted: false } flow)
        {
            try
            {
                MqException.ThrowIfSet(push.Error);
                fetcher.Receive(flow.Cursor, push.Batches);
            }
            catch (Exception e) when (e is MqException or MalformedException)
            {
                flow.Remove();
                flow.End.SetException(e);
            }
        }

        Refill();
    }

    private void Ended(Connection leader, MqException failure)
    {
        subscriptions.Remove(leader);
        foreach (var flow in byCookie.Values.Where(flow => flow.Leader == leader))
        {
            flow.End.TrySetException(failure);
        }
    }

    private sealed record Subscription(Task<ulong> Id)
    {
        public long Credit { get; set; }
    }

    /// <summary>A cursor's part of a subscription.</summary>
    private sealed record Flow(
        Cursor Cursor, Connection Leader, SubscribeRequest Removal, TaskCompletionSource End)
    {
        public void Remove() => Loop.Forget(Leader.Call<SubscribeResponse>(Removal.Write));
    }
}
