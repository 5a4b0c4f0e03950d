using System.Text;

namespace PulseMQ.Network;

/// <summary>Finds the broker for a request, and knows what is closed with the client.</summary>
internal sealed class Cluster
{
    public const string GroupsTopic = "__groups";
    public const string SchedulePrefix = "__pulsemq.scheduled.";
    public const int NoEpoch = -1;

    private readonly Dictionary<object, Func<Deadline, Task>> children = [];
    private readonly Dictionary<(string Activity, Code Code), Deadline> quietUntil = [];
    private bool closed;

    public Cluster(Address[] seeds, ClientOptions options)
    {
        Options = options;
        Loop = new(options.OnWarning);
        Pool = new(Loop, seeds, options);
        Metadata = new(Loop, Pool);
        TransactionNames = new(this);
        Producers = new(this);
        Loop.Start(Pool.Supervise);
        Loop.Start(new LeaderWatch(Pool, Metadata).Run);
    }

    public ClientOptions Options { get; }
    public Loop Loop { get; }
    public ConnectionPool Pool { get; }
    public Metadata Metadata { get; }
    public TransactionNames TransactionNames { get; }
    public ActiveProducers Producers { get; }

    /// <summary>Connects to the leader, or to its successor if that becomes known first.</summary>
    public async Task<(Guid TopicId, Connection Connection)> Leader(Partition partition, Lane lane)
    {
        var topic = Metadata.Known(partition.Topic);
        if (topic is null || !topic.Has(partition.Number))
        {
            topic = await Metadata.Refresh(partition.Topic);
        }

        var node = topic.Has(partition.Number)
            ? topic.Leaders[partition.Number].Node
            : throw topic.Lacks(partition.Number);
        var dialing = Node(node, lane);
        if (!dialing.IsCompleted)
        {
            Loop.Forget(dialing);
            await Metadata.WaitUnlessMoved(partition, dialing);
        }

        return dialing.IsCompleted ? (topic.Id, await dialing) : await Leader(partition, lane);
    }

    /// <summary>
    /// Returns whether consumers retry an error without reporting it. That includes TLS errors and
    /// rejected tokens or certificates once a connection has succeeded, since each attempt gets
    /// those credentials again.
    /// </summary>
    public bool Retries(MqException failure)
    {
        var renewable =
            Options.Credentials?.Provider is not null || Options.Tls?.CertificateFile is not null;
        var mayPass = failure is { Kind: ErrorKind.Security, Misconfigured: false }
            || (failure.Code == Code.Unauthenticated && renewable);
        return failure.Retriable || (mayPass && Pool.HasConnected && !failure.PasswordOutdated);
    }

    /// <summary>Allows one warning a minute per cause, however many partitions it affects.</summary>
    public bool MayWarnOf(string activity, MqException failure)
    {
        if (!quietUntil.GetValueOrDefault((activity, failure.Code)).Passed)
        {
            return false;
        }

        quietUntil[(activity, failure.Code)] = Deadline.After(TimeSpan.FromMinutes(1));
        return true;
    }

    /// <summary>
    /// Logs a read's storage error, at most once a minute. It may need an operator.
    /// </summary>
    public void WarnOfStorageError(Partition partition, MqException failure)
    {
        if (failure.Code == Code.StorageError && MayWarnOf("reading", failure))
        {
            Loop.Warn($"retrying the read from {partition}", failure);
        }
    }

    /// <summary>
    /// Returns whether a partition's leader is connected. If not, reconnects in the background.
    /// </summary>
    public bool ProbeLeader(Partition partition, Lane lane)
    {
        if (Metadata.Known(partition.Topic) is not { } topic || !topic.Has(partition.Number))
        {
            return true; // the request will look up the topic
        }

        if (Pool.Open.Exists(each => each.Hello.NodeId == topic.Leaders[partition.Number].Node))
        {
            return true;
        }

        Loop.Forget(Metadata.Refresh(partition.Topic));
        Loop.Forget(Leader(partition, lane));
        return false;
    }

    public Task<Connection> Node(uint node, Lane lane) =>
        node != 0
            ? Pool.To(node, lane)
            : throw new MqException(Code.NotLeader, "the partition currently has no leader");

    public async Task<T> CallLeader<T>(Partition partition, Lane lane, Action<Writer> request)
        where T : IMessage<T> => await (await Leader(partition, lane)).Connection.Call<T>(request);

    public async Task<T> CallAny<T>(Action<Writer> request)
        where T : IMessage<T> => await (await Pool.Any()).Call<T>(request);

    /// <summary>
    /// Sends a change, and repeats it only if a node rejects it because it is shutting down. A PING
    /// goes first, to avoid a connection whose broker is already gone.
    /// </summary>
    public Task<T> Change<T>(Action<Writer> request, CancellationToken cancel)
        where T : IMessage<T>
    {
        return TryNodes(Send, e => e.Code == Code.ShuttingDown, cancel);

        async Task<T> Send(Connection connection)
        {
            try
            {
                await connection.Ping();
            }
            catch (MqException e) when (e.Kind == ErrorKind.Connection)
            {
                connection = await Pool.Any();
            }

            return await connection.Call<T>(request);
        }
    }

    /// <summary>Calls any node. After certain errors, it tries others until the request timeout.</summary>
    public async Task<T> TryNodes<T>(
        Func<Connection, Task<T>> call, Func<MqException, bool> tryAnother, CancellationToken cancel)
    {
        var (deadline, backoff) = (Deadline.After(Options.RequestTimeout), Backoff.Retry());
        var connection = await Pool.Any();
        while (true)
        {
            try
            {
                return await call(connection);
            }
            catch (MqException e) when (tryAnother(e) && !deadline.Passed)
            {
                var pause = Task.Delay(deadline.AtMost(backoff.Next(e)).Timeout, cancel);
                await LearnBrokers();
                await pause;
                connection = await OtherNode(connection.Hello.NodeId);
                cancel.ThrowIfCancellationRequested();
            }
        }
    }

    /// <summary>Asks for the brokers' addresses if the client knows only its seeds. It never fails.</summary>
    public async Task LearnBrokers()
    {
        if (Pool.Advertised.Count == 0)
        {
            var asked = Metadata.Ask(Metadata.Request([]));
            Loop.Forget(asked);
            await Task.WhenAny(asked, Task.Delay(Deadline.Grace));
        }
    }

    /// <summary>The partition whose leader coordinates a group or a transaction.</summary>
    public Partition Coordinator(string name, string topic = GroupsTopic)
    {
        var count = Metadata.Known(topic)?.Leaders.Length ?? 1;
        return new(topic, Murmur2.Partition(Encoding.UTF8.GetBytes(name), count));
    }

    public async Task<T> CallCoordinator<T>(string group, Action<Writer> request, uint waitMs = 0)
        where T : IMessage<T>
        {
        Connection connection;
        try
        {
            _ = Metadata.Known(GroupsTopic) ?? await Metadata.Refresh(GroupsTopic);
            (_, connection) = await Leader(Coordinator(group), Lane.Group);
        }
        catch (MqException e) when (e.Code == Code.UnknownTopic)
        {
            // There has never been a group.
            connection = await Pool.Any();
        }

        return await connection.Call<T>(request, waitMs);
    }

    public async Task<long> Offset(Partition partition, Position position)
    {
        if (position.Kind is not { } kind)
        {
            return position.Value;
        }

        // The end first: a record that arrives between the two questions must not be skipped.
        var end = kind == OffsetKind.Timestamp ? await Offset(partition, Position.Latest) : 0;
        var (topicId, leader) = await Leader(partition, Lane.Produce);
        var item = new ListOffsetsItem
        {
            TopicId = topicId,
            Partition = partition.Index,
            LeaderEpoch = NoEpoch,
            Kind = kind,
            TimestampMs = position.Value,
        };
        var request = new ListOffsetsRequest { Items = [item] };
        var found = (await leader.Call<ListOffsetsResponse>(request.Write)).Items[0];
        MqException.ThrowIfSet(found.Error);
        return found.Offset < 0 ? end : found.Offset;
    }

    /// <summary>From any thread: turns a position that moves with time into an offset.</summary>
    public Task<Place> Pin(Partition partition, Position position, CancellationToken cancel)
    {
        return position == Position.Earliest
            ? Task.FromResult(Place.Unknown)
            : Loop.Run(Find, cancel);

        async Task<Place> Find() => new(await Retry(partition, () => Offset(partition, position)));
    }

    public Task<T> RetryCoordinator<T>(string group, Action<Writer> request, Deadline? until = null)
        where T : IMessage<T>
        {
        return Retry(() => Coordinator(group), () => CallCoordinator<T>(group, request), until);
    }

    /// <summary>Repeats a request to a leader while it fails in a way that may pass.</summary>
    public Task<T> Retry<T>(Partition partition, Func<Task<T>> attempt, Deadline? until = null) =>
        Retry(() => partition, attempt, until);

    public Task<T> Retry<T>(
        Func<Partition> place,
        Func<Task<T>> attempt,
        Deadline? until,
        CancellationToken cancel = default)
    {
        var deadline = until ?? Deadline.After(Options.RequestTimeout);
        var backoff = Backoff.Retry();
        return Retry(deadline, attempt, e => Metadata.Recover(place(), e, backoff), cancel);
    }

    /// <summary>Retries a request, and waits for "pause" after each failure.</summary>
    public static async Task<T> Retry<T>(
        Deadline deadline,
        Func<Task<T>> attempt,
        Func<MqException, Task> pause,
        CancellationToken cancel = default)
    {
        MqException? last = null;
        do
        {
            try
            {
                cancel.ThrowIfCancellationRequested();
                var attempted = deadline.Wait(attempt());
                Loop.Forget(attempted);
                return await attempted.WaitAsync(cancel);
            }
            catch (MqException e) when (e.Retriable)
            {
                last = e.Kind == ErrorKind.Timeout ? last : e;
                await deadline.Sleep(pause(e), cancel);
            }
        }
        while (!deadline.Passed);
        throw new MqException(ErrorKind.Timeout, "the request timed out", last);
    }

    /// <summary>
    /// Closes a child with the client. Its time limit shortens the keepalive of the lane that
    /// carries sends and metadata lookups.
    /// </summary>
    public void Register(object child, Func<Deadline, Task> close, TimeSpan? mustSucceedIn = null)
    {
        lock (Loop.Gate)
        {
            children[child] = closed ? throw MqException.Closed("client") : close;
            Pool.FitKeepalive(Lane.Produce, mustSucceedIn ?? TimeSpan.MaxValue);
        }
    }

    public void Unregister(object child) => children.Remove(child);

    public async Task Close(Deadline deadline)
    {
        closed = true;
        try
        {
            // Producers close last, because a consumer's callbacks may still send.
            children.Remove(Producers);
            await Task.WhenAll(children.Values.ToList().Select(close => close(deadline)));
            await Producers.Close(deadline);
        }
        finally
        {
            Pool.Close();
        }
    }

    /// <summary>Connects to a random other node, or else to any.</summary>
    private async Task<Connection> OtherNode(uint node)
    {
        try
        {
            var others = Pool.Advertised.Keys.Where(each => each != node).Shuffle().ToList();
            return await (others is [var other, ..] ? Pool.To(other, Lane.Produce) : Pool.Any());
        }
        catch (MqException e) when (e.Retriable)
        {
            return await Pool.Any();
        }
    }
}
