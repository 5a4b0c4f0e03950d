namespace PulseMQ.Tests;

/// <summary>The tests count the ticks themselves.</summary>
internal static class SuspectsTests
{
    public static Task OnlyWaitingConnectionsArePingedAndTheyShareThePings() => Run(async (_, pool, metadata) =>
    {
        Assert.Equal(75, metadata.Silence.TickMs);
        Assert.Equal("", await PingedAt(pool, metadata.Silence));
        await WaitOn(pool, Lane.Consume);
        await WaitOn(pool, Lane.Produce);
        Assert.Equal("3,6,9", await PingedAt(pool, metadata.Silence));
    });

    public static Task AllConnectionsToASilentLeaderEndOnceItIsReplaced() => Run(async (fake, pool, metadata) =>
    {
        var idle = await pool.To(1, Lane.Produce);
        var waiting = await pool.To(1, Lane.Consume);
        var call = waiting.Call<HeartbeatResponse>(FakeCluster.Empty<HeartbeatRequest>().Write);
        Loop.Forget(call);
        StaySilent(fake, pool, metadata);
        fake.Leader = (2, 2);
        await Task.WhenAny(call);
        Assert.Equal(false, waiting.IsOpen || idle.IsOpen);
    });

    public static Task SilenceAloneDeposesNoBroker() => Run(async (fake, pool, metadata) =>
    {
        await WaitOn(pool, Lane.Consume);
        StaySilent(fake, pool, metadata);
        await metadata.PollAbout(1);
        Assert.Equal(true, metadata.Silence.Suspects(pool.Open).Contains(1));
        Assert.Equal(false, metadata.Silence.IsDeposed(1, pool.Open));
    });

    public static Task PollsAvoidAnotherSilentBroker() => Run(async (_, pool, metadata) =>
    {
        await WaitOn(pool, Lane.Consume);
        await WaitOn(pool, Lane.Produce, node: 2);
        await pool.To(3, Lane.Produce);
        for (var tick = 1; tick <= 5; tick++)
        {
            metadata.Silence.Count(pool.Open);
        }

        for (var poll = 1; poll <= 20; poll++)
        {
            await metadata.PollAbout(1);
        }

        // Node 2 would have responded to a poll, which ends its silence.
        Assert.Equal("1,2", string.Join(',', metadata.Silence.Suspects(pool.Open).Order()));
    }, brokers: 3);

    public static Task LookupsUseASilentBrokerOnlyIfThereIsNoOtherConnection() => Run(async (_, pool, metadata) =>
    {
        await WaitOn(pool, Lane.Produce);
        for (var tick = 1; tick <= 5; tick++)
        {
            metadata.Silence.Count(pool.Open);
        }

        Assert.Equal(1u, (await pool.Any()).Hello.NodeId);
        await pool.To(2, Lane.Produce);
        for (var lookup = 1; lookup <= 30; lookup++)
        {
            await metadata.Refresh("t");
        }

        // Node 1 would have responded to a lookup, which ends its silence.
        Assert.Equal("1", string.Join(',', metadata.Silence.Suspects(pool.Open)));
    });

    public static Task LookupsLeaveASeedThatKeepsClosingTheirConnection() => Run(async (_, pool, _) =>
    {
        for (var attempt = 1; await pool.Any() is { Hello.NodeId: 1 } seed; attempt++)
        {
            Assert.Equal(true, attempt < 200);
            seed.Close(MqException.Closed("connection"));
        }
    });

    public static Task ABrokerThatRespondsAgainIsNoLongerSuspected() => Run(async (fake, pool, metadata) =>
    {
        await WaitOn(pool, Lane.Consume);
        StaySilent(fake, pool, metadata);
        metadata.Silence.Demote(1);
        await metadata.Ask(Metadata.Request([]), await pool.To(1, Lane.Produce));
        Assert.Equal(0, metadata.Silence.Suspects(pool.Open).Count);
        Assert.Equal(false, metadata.Silence.IsDeposed(1, pool.Open));
    });

    public static Task ALeaderThatNamesNoSuccessorIsSuspected() => Run((_, pool, metadata) =>
    {
        Loop.Forget(metadata.Recover(new("t", 0), new MqException(Code.NotLeader, ""), Backoff.Retry()));
        Assert.Equal(true, metadata.Silence.Suspects(pool.Open).Contains(1));
        return Task.CompletedTask;
    });

    private static async Task Run(Func<FakeCluster, ConnectionPool, Metadata, Task> test, int brokers = 2)
    {
        using var fake = new FakeCluster(brokers) { FailureTimeoutMs = 300 };
        var loop = new Loop((_, _) => { });
        var pool = new ConnectionPool(loop, [Address.Parse(fake.Address(1))], new());
        var metadata = new Metadata(loop, pool);
        await loop.Run(async () =>
        {
            await metadata.Refresh("t");
            await test(fake, pool, metadata);
            pool.Close();
        });
    }

    private static async Task WaitOn(ConnectionPool pool, Lane lane, uint node = 1) =>
        Loop.Forget((await pool.To(node, lane)).Call<HeartbeatResponse>(FakeCluster.Empty<HeartbeatRequest>().Write));

    private static void StaySilent(FakeCluster fake, ConnectionPool pool, Metadata metadata)
    {
        fake.On<PingRequest>(_ => { });
        var suspects = new Suspects(pool, metadata);
        for (var tick = 1; tick <= 5; tick++)
        {
            suspects.Tick();
        }
    }

    private static async Task<string> PingedAt(ConnectionPool pool, Silence silence)
    {
        List<int> ticks = [];
        for (var tick = 1; tick <= 9; tick++)
        {
            foreach (var connection in silence.Count(pool.Open))
            {
                await connection.Ping();
                ticks.Add(tick);
            }
        }

        return string.Join(',', ticks);
    }
}
