using PartitionKey = (System.Guid TopicId, uint Partition);

namespace PulseMQ.Consuming;

/// <summary>
/// A consumer's subscription at one broker. Changes are batched, with one SUBSCRIBE in flight.
/// </summary>
internal sealed class Subscription
{
    // Keeps a request far below the broker's frame limit.
    private const int ChangesMax = 1024;

    private readonly Dictionary<PartitionKey, Flow> flows = [];
    private readonly Loop loop;
    private readonly Connection leader;
    private readonly PushTransport transport;
    private readonly Task<ulong> id;
    private HashSet<PartitionKey> changed = [];
    private uint cookies;
    private long credit;
    private bool sending;
    private bool closed;

    public Subscription(Loop loop, Connection leader, PushTransport transport)
    {
        (this.loop, this.leader, this.transport) = (loop, leader, transport);
        id = leader.Subscribe<SubscribeResponse>(Request(0).Write, Delivered, Close);
    }

    /// <summary>Adds a partition. The task ends when the partition leaves again.</summary>
    public Task Add(Cursor cursor)
    {
        var flow = new Flow(cursor, ++cookies);
        flows[flow.Key] = flow;
        Change(flow.Key);
        return flow.Task;
    }

    public void Remove(Cursor cursor)
    {
        if (flows.TryGetValue(KeyOf(cursor), out var flow) && flow.Cursor == cursor)
        {
            End(flow, null);
        }
    }

    /// <summary>Raises the credit once that would double it, so few pushes need a CREDIT.</summary>
    public void Grant(long target)
    {
        var more = target - credit;
        if (id.IsCompletedSuccessfully && target > 0 && more > Math.Max(0, credit))
        {
            credit = target;
            leader.Credit(new() { Subscription = id.Result, Bytes = (ulong)more });
        }
    }

    public void Close(MqException? failure)
    {
        if (closed)
        {
            return;
        }

        closed = true;
        transport.Closed(leader);
        flows.Values.ToList().ForEach(flow => End(flow, failure));
        Loop.Forget(loop.Run(async () =>
        {
            var request = Request(await id) with { Close = true };
            leader.Unsubscribe(request.Subscription);
            await leader.Call<SubscribeResponse>(request.Write);
        }));
    }

    private static PartitionKey KeyOf(Cursor cursor) => (cursor.TopicId, cursor.Partition.Index);

    private static SubscribeRequest Request(ulong id) =>
        new() { Subscription = id, Add = [], Remove = [], CreditBytes = 0, Close = false };

    private static TopicPartition Removal(PartitionKey key) =>
        new() { TopicId = key.TopicId, Partition = key.Partition };

    private static SubscribePartition Addition(Flow flow) => new()
    {
        TopicId = flow.Key.TopicId,
        Partition = flow.Key.Partition,
        LeaderEpoch = Cluster.NoEpoch,
        Offset = flow.Cursor.Received.Offset,
        LastEpoch = flow.Cursor.Received.Epoch,
        Cookie = flow.Cookie,
    };

    private void Change(PartitionKey key)
    {
        changed.Add(key);
        if (!sending)
        {
            sending = true;
            loop.Start(SendChanges);
        }
    }

    private async Task SendChanges()
    {
        try
        {
            await id;
            transport.Grant();
            while (changed.Count > 0 && !closed)
            {
                PartitionKey[] keys = [.. changed.Take(ChangesMax)];
                changed = [.. changed.Skip(ChangesMax)];
                await Send(keys);
            }
        }
        catch (MqException e)
        {
            Close(e);
        }

        sending = false;
    }

    /// <summary>Removes these partitions, and adds those that are wanted again.</summary>
    private async Task Send(PartitionKey[] keys)
    {
        var affected = keys.Where(flows.ContainsKey).Select(key => flows[key]).ToList();
        var leaving = affected.FindAll(flow => flow.Leaving);
        var added = affected.Except(leaving).ToDictionary(flow => flow.Key);
        var request = Request(await id) with
        {
            Remove = [.. keys.Select(Removal)],
            Add = [.. added.Values.Select(Addition)],
        };
        try
        {
            foreach (var rejected in (await leader.Call<SubscribeResponse>(request.Write)).Errors)
            {
                if (added.Remove((rejected.TopicId, rejected.Partition), out var flow))
                {
                    End(flow, new MqException(rejected.Error));
                }
            }

            foreach (var flow in added.Values.Where(flow => !flow.Task.IsCompleted))
            {
                transport.Joined(flow.Cursor);
            }

            foreach (var flow in leaving.Where(flow => !flow.Task.IsCompleted))
            {
                flows.Remove(flow.Key);
                flow.SetResult();
            }
        }
        catch (MqException e)
        {
            // The removals have failed too, so the other partitions move to a new subscription.
            added.Values.ToList().ForEach(flow => End(flow, e));
            Close(e.Retriable ? e : null);
        }
    }

    private void Delivered(Frame frame)
    {
        var push = frame.As<DeliverPush>();
        credit -= push.Batches.Length;
        if (flows.TryGetValue((push.TopicId, push.Partition), out var flow)
            && flow.Cookie == push.Cookie)
        {
            try
            {
                MqException.ThrowIfSet(push.Error);
                var stays = transport.Keeps(flow.Cursor, push.Batches.Length);
                if (!transport.Fetcher.TryReceive(flow.Cursor, push.Batches))
                {
                    End(flow, null);
                }
                else if (!stays && !flow.Leaving)
                {
                    flow.Leaving = true;
                    Change(flow.Key);
                }
            }
            catch (Exception e) when (e is MqException or MalformedException)
            {
                End(flow, e);
            }
        }

        transport.Grant();
    }

    private void End(Flow flow, Exception? failure)
    {
        if (failure is null ? flow.TrySetResult() : flow.TrySetException(failure))
        {
            flows.Remove(flow.Key);
            Change(flow.Key);
        }
    }

    /// <summary>A cursor's part of the subscription.</summary>
    private sealed class Flow(Cursor cursor, uint cookie) : TaskCompletionSource
    {
        public Cursor Cursor => cursor;
        public uint Cookie => cookie;
        public PartitionKey Key => KeyOf(cursor);

        /// <summary>Whether it only accepts pushes until the broker confirms its removal.</summary>
        public bool Leaving { get; set; }
    }
}
