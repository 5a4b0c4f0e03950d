namespace PulseMQ.Network;

/// <summary>
/// The connections to one broker: a fetched megabyte must not stand before an acknowledgement or a
/// heartbeat.
/// </summary>
internal enum Lane
{
    Produce,
    Consume,
    Group,
}

/// <summary>One connection for each broker and lane, made when it is needed.</summary>
internal sealed class ConnectionPool(Loop loop, Address[] seeds, ClientOptions options)
{
    private const uint AnyNode = 0;

    /// <summary>How long after a rejected login the watches open no connection.</summary>
    private static readonly TimeSpan RejectionPause = TimeSpan.FromMinutes(1);

    private readonly Dialer dialer = new(loop, options);
    private readonly Dictionary<(uint Node, Lane Lane), Slot> slots = [];
    private readonly Dictionary<uint, Address> answeredAt = [];
    private readonly Signal backoffEnded = new(loop);
    private readonly Dictionary<Lane, TimeSpan> keepalives = [];
    private Deadline rejectedUntil;

    public bool Closed { get; private set; }

    public bool HasConnected => answeredAt.Count > 0;

    public Dictionary<uint, Address> Advertised { get; } = [];

    /// <summary>The connections of the working watches, the one with the newest metadata first.</summary>
    public List<Connection> Watched { get; set; } = [];

    public List<Connection> Open => [.. slots.Values.Select(s => s.Open).OfType<Connection>()];

    public async Task Supervise()
    {
        while (!Closed)
        {
            foreach (var ((_, lane), slot) in slots.ToList())
            {
                slot.Open?.Supervise(KeepaliveOf(lane));
            }

            await Task.Delay(100);
        }
    }

    public TimeSpan KeepaliveOf(Lane lane) =>
        options.FixedKeepalive ?? keepalives.GetValueOrDefault(lane, options.Keepalive);

    /// <summary>
    /// Shortens a lane's default keepalive, so that a dead connection leaves time for three attempts.
    /// Never use it for the consume lane, because closing that connection ends every worker's leases.
    /// </summary>
    public void FitKeepalive(Lane lane, TimeSpan limit)
    {
        var fitting = Math.Max(TimeSpan.TicksPerSecond, limit.Ticks / 9);
        keepalives[lane] = new(Math.Min(KeepaliveOf(lane).Ticks, fitting));
    }

    /// <summary>
    /// Ends the reconnect backoff of a node that has become a leader, and so must be running.
    /// </summary>
    public void EndBackoff(uint node)
    {
        for (var lane = Lane.Produce; lane <= Lane.Group; lane++)
        {
            SlotOf(node, lane).NotBefore = default;
        }

        backoffEnded.Pulse();
    }

    /// <summary>Returns an open connection if there is one, preferably a watch's.</summary>
    public Task<Connection> Any()
    {
        if (Watched.Find(each => each.IsOpen) is { } watched)
        {
            return Task.FromResult(watched);
        }

        var node = Connected().FirstOrDefault(AnyNode);
        if (node == AnyNode && Advertised.Count > 1)
        {
            // The first seed may be a node that has just sent this client away.
            Loop.Forget(To(Advertised.Keys.Shuffle().First(), Lane.Produce));
        }

        return To(node, Lane.Produce);
    }

    /// <summary>Returns a connection for a watch, which must not keep trying rejected credentials.</summary>
    public Task<Connection> ToUnlessRejected(uint node) =>
        rejectedUntil.Passed || SlotOf(node, Lane.Produce).Open is not null
            ? To(node, Lane.Produce)
            : throw new MqException(Code.Unauthenticated, "the last login was rejected");

    public Task<Connection> To(uint node, Lane lane)
    {
        var slot = SlotOf(node, lane);
        if (slot.Open is { } open)
        {
            return Task.FromResult(open);
        }

        if (slot.Dialing is not { IsCompleted: false })
        {
            slot.Dialing = Dial(slot, node, lane);
        }

        return slot.Dialing;
    }

    public void Close()
    {
        Closed = true;
        Open.ForEach(connection => connection.Close(MqException.Closed("client")));
    }

    /// <summary>Returns the nodes that have a connection for producing, in random order.</summary>
    public IEnumerable<uint> Connected() =>
        slots.Where(s => s.Key.Lane == Lane.Produce && s.Value.Open is not null)
            .Select(s => s.Key.Node)
            .Shuffle();

    private Slot SlotOf(uint node, Lane lane) =>
        slots.GetValueOrDefault((node, lane)) ?? (slots[(node, lane)] = new());

    private async Task<Connection> Dial(Slot slot, uint node, Lane lane)
    {
        await backoffEnded.Until(() => slot.NotBefore.Passed, slot.NotBefore);
        if (Closed)
        {
            throw MqException.Closed("client");
        }

        Address?[] candidates = node == AnyNode
            ? [.. seeds, .. Advertised.Values]
            : [Advertised.GetValueOrDefault(node), answeredAt.GetValueOrDefault(node)];
        MqException? failure = null;
        foreach (var address in candidates.OfType<Address>().Distinct())
        {
            try
            {
                var connection = Admit(await dialer.Dial(address), node, lane);
                slot.Backoff.Reset();
                rejectedUntil = default;
                return connection;
            }
            catch (MqException e)
            {
                if (e.Code == Code.Unauthenticated)
                {
                    rejectedUntil = Deadline.After(RejectionPause);
                }

                // A refused login says more than an address where nobody listens.
                failure = failure is { Retriable: true }
                    ? new(failure.Message, e)
                    : failure ?? e;
            }
        }

        failure ??= new(ErrorKind.Connection, $"the address of node {node} is unknown");
        slot.NotBefore = Deadline.After(slot.Backoff.Next(failure));
        var reachedBefore = answeredAt.ContainsKey(node);
        throw node == AnyNode ? failure : DialErrors.OfNode(node, failure, reachedBefore);
    }

    private Connection Admit(Connection connection, uint wanted, Lane lane)
    {
        var hello = connection.Hello;
        var refusal = Closed ? MqException.Closed("client") : null;
        if (Open.Any(old => old.Hello.ClusterId != hello.ClusterId))
        {
            refusal = new(ErrorKind.Connection, $"{connection.Address} belongs to another cluster");
        }
        else if (wanted != AnyNode && wanted != hello.NodeId)
        {
            var text = $"{connection.Address} is not node {wanted}{DialErrors.CheckSettings}";
            refusal = new(ErrorKind.Connection, text);
        }

        if (refusal is not null)
        {
            connection.Close(refusal);
            throw refusal;
        }

        answeredAt[hello.NodeId] = connection.Address;
        var slot = SlotOf(hello.NodeId, lane);
        if (slot.Open is { } earlier)
        {
            connection.Close(MqException.Closed("duplicate connection"));
            return earlier;
        }

        return slot.Open = connection;
    }

    private sealed class Slot
    {
        public Backoff Backoff { get; } = Backoff.Reconnect();
        public Deadline NotBefore { get; set; }
        public Task<Connection>? Dialing { get; set; }
        public Connection? Open { get => field is { IsOpen: true } ? field : null; set; }
    }
}
