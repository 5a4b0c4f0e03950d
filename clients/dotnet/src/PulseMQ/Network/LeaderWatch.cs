namespace PulseMQ.Network;

/// <summary>
/// Keeps a METADATA request waiting at two brokers, which respond when leaders change. A failed leader
/// can't name its successor, but the other broker can: "A silent leader" in docs/protocol/behaviour.md.
/// </summary>
internal sealed class LeaderWatch(ConnectionPool pool, Metadata metadata)
{
    /// <summary>The least time between a watch's requests, unless a response has news.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(250);

    /// <summary>The limit for one round of a watch. The broker waits for up to a second of it.</summary>
    private static readonly TimeSpan RoundTimeout = TimeSpan.FromSeconds(2);

    private readonly Watch[] watches = [new(), new()];

    /// <summary>Runs until the client is closed.</summary>
    public Task Run() => Task.WhenAll(watches.Select(Run));

    private async Task Run(Watch watch)
    {
        // The first pause keeps a short-lived client from opening a connection for a watch.
        await Task.Delay(Interval);
        while (!pool.Closed)
        {
            var pause = Task.Delay(Interval);
            try
            {
                if (pool.Advertised.Count > 1 && await RunRound(watch))
                {
                    continue;
                }
            }
            catch (Exception)
            {
                // The requests that need this broker report its errors. Not all of them are an
                // MqException: creating a socket fails if the process has too many open files.
                Record(watch, null, 0);
            }

            await pause;
        }
    }

    /// <summary>Waits for a broker's response, follows any new leaders, and returns whether it had news.</summary>
    private async Task<bool> RunRound(Watch watch)
    {
        if (watch.Live is null)
        {
            Move(watch);
        }

        var deadline = Deadline.After(RoundTimeout);
        var connection = await deadline.Wait(pool.ToUnlessRejected(watch.Node));
        try
        {
            var known = metadata.ReadAt;
            var request = Metadata.Request([]) with { Selection = TopicSelection.Ids, WatchEpoch = known };
            var response = await deadline.Wait(metadata.Ask(request, connection));
            Record(watch, connection, response.MetadataEpoch);
            var news = !response.SameLeaders && response.MetadataEpoch > known;
            if (news)
            {
                await metadata.RefreshAll(connection, response.MetadataEpoch, Deadline.After(RoundTimeout));
            }

            CheckOthers(watch.Node, response.SilentNodes, news);
            return news;
        }
        catch (MqException e) when (e.Kind == ErrorKind.Timeout)
        {
            LeaveIfSilent(connection, []);
            throw;
        }
    }

    /// <summary>Picks a random broker that no watch has, if there is one. A new watch prefers a connected one.</summary>
    private void Move(Watch watch)
    {
        var nodes = pool.Advertised.Keys.Shuffle();
        nodes = watch.Node == 0 ? pool.Connected().Concat(nodes) : nodes;
        watch.Node = nodes.FirstOrDefault(node => watches.All(each => each.Node != node), watch.Node);
    }

    private void Record(Watch watch, Connection? live, ulong epoch)
    {
        (watch.Live, watch.Epoch) = (live, epoch);
        pool.Watched = [.. watches.OrderByDescending(each => each.Epoch).Select(each => each.Live).OfType<Connection>()];
    }

    /// <summary>A broker without news may itself be cut off, so a PING must confirm its silent nodes.</summary>
    private void CheckOthers(uint watched, IReadOnlyList<uint> silentNodes, bool news)
    {
        foreach (var other in pool.Open)
        {
            var node = other.Hello.NodeId;
            if (node != watched && (news || silentNodes.Contains(node)))
            {
                LeaveIfSilent(other, news ? silentNodes : []);
            }
        }
    }

    /// <summary>
    /// Closes a connection to a silent broker, so that its requests are retried on the new leaders. A leader
    /// of a replicated partition keeps its connections, because the cluster decides when it has failed.
    /// </summary>
    private void LeaveIfSilent(Connection connection, IReadOnlyList<uint> silentNodes)
    {
        var node = connection.Hello.NodeId;
        if (silentNodes.Contains(node) && !metadata.Leads(node, replicasMin: 0))
        {
            connection.GiveUp();
        }
        else if (!metadata.Leads(node, replicasMin: 2))
        {
            Loop.Forget(connection.GiveUpUnlessHeard());
        }
    }

    private sealed class Watch
    {
        /// <summary>The broker, or 0 before the first round.</summary>
        public uint Node { get; set; }

        /// <summary>The connection of the last round, or null if that round failed.</summary>
        public Connection? Live { get; set; }

        /// <summary>The metadata epoch that the broker reported in that round.</summary>
        public ulong Epoch { get; set; }
    }
}
