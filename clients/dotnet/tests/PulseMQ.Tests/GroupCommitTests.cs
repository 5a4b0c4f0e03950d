using static PulseMQ.Tests.GroupFixture;

namespace PulseMQ.Tests;

/// <summary>A commit stores what it covers or fails, and a handover waits for it.</summary>
internal static class GroupCommitTests
{
    private static readonly GroupOptions Manual = new() { AutoMark = false };

    public static Task ACommitAfterACloseIsStored() => With(1, 2, async test =>
    {
        foreach (var (options, before) in new[] { (new GroupOptions(), 0), (Manual, 1) })
        {
            var group = test.Join(options);
            await group.PollAsync(1, Assert.Patience);
            await group.CloseAsync(Assert.Patience);
            Assert.Equal([], group.Assignment);
            Assert.Equal(before, await test.Committed(), "after the close:");
            await group.CommitAsync();
            Assert.Equal(before + 1, await test.Committed(), "after the commit:");
        }
    });

    public static Task ACommitAfterATakeoverKeepsFailing() => With(1, 1, async test =>
    {
        var group = test.Join(Manual);
        await group.PollAsync(1, Assert.Patience);
        await group.CloseAsync(Assert.Patience);
        await test.Join().PollAsync(1, Assert.Patience);
        await AssertStale(group.CommitAsync());
        await AssertStale(group.CommitAsync());
        await AssertStale(group.CommitMarkedAsync());
    });

    public static Task ACommitAfterARevokeCallbackFailsIfItHasNewOffsets() => With(1, 1, async test =>
    {
        var discarding = test.Join(new() { OnRevoked = (_, _) => Task.CompletedTask });
        await discarding.PollAsync(1, Assert.Patience);
        await discarding.CloseAsync(Assert.Patience);
        await AssertStale(discarding.CommitAsync());
        Assert.Equal(0, await test.Committed());

        var committing = test.Join(new() { OnRevoked = (group, _) => group.CommitAsync() });
        committing.Ack(await committing.PollAsync(1, Assert.Patience));
        await committing.CloseAsync(Assert.Patience);
        await committing.CommitAsync();
        Assert.Equal(1, await test.Committed());
    });

    public static Task ACommitAfterTheClientHasClosedFails() => With(1, 1, async test =>
    {
        var group = test.Join();
        await group.PollAsync(1, Assert.Patience);
        await test.Client.DisposeAsync();
        Assert.Equal(ErrorKind.Closed, (await Assert.Fails<MqException>(group.CommitAsync())).Kind);
    });

    public static Task ACommitInARevokeCallbackDoesNotAckTheLastPoll() => With(1, 1, async test =>
    {
        var group = test.Join(new() { OnRevoked = (closing, _) => closing.CommitAsync() });
        await group.PollAsync(1, Assert.Patience);
        await group.CloseAsync(Assert.Patience);
        Assert.Equal(0, await test.Committed());
    });

    public static Task ARebalanceWaitsForAcksInManualMode() => With(2, 1, async test =>
    {
        var group = test.Join(Manual with { RebalanceTimeout = TimeSpan.FromMinutes(5) });
        var records = await ReadBothPartitions(group);
        var second = test.Join();

        // The partition would move during this poll if the rebalance didn't wait.
        Assert.Equal([], await group.PollAsync(1, TimeSpan.FromSeconds(1.5)));
        group.Ack(records);
        await group.CommitAsync();
        Assert.Equal(2, await test.Committed());
        await Assert.Eventually(() => second.Assignment.Count == 1, "expected a partition to move");
    });

    public static Task ARevokeCallbackCanAckCollectedMessages() => With(2, 1, async test =>
    {
        List<ConsumerRecord> collected = [];
        var group = test.Join(Manual with
        {
            RebalanceTimeout = TimeSpan.FromMinutes(5),
            OnRevoked = (consumer, _) => Task.Run(() => consumer.Ack(collected)),
        });
        collected.AddRange(await ReadBothPartitions(group));
        await group.PollAsync(1, TimeSpan.Zero);
        var second = test.Join();
        await Assert.Eventually(() => second.Assignment.Count == 1, "expected a partition to move");
        Assert.Equal([], await second.PollAsync(1, TimeSpan.FromSeconds(0.5)));
    });

    public static Task ARebalanceThatWaitsInVainWarnsAndRedelivers() => With(2, 1, async test =>
    {
        await ReadBothPartitions(test.Join(Manual with { RebalanceTimeout = TimeSpan.FromSeconds(4) }));
        Assert.Equal(0, (await test.Join().FirstAsync()).Offset);
        await test.Warned("has moved before its messages were committed");
    });

    public static Task AHandlerThatOutlastedTheCloseCanCommitItsMessage() => With(1, 1, async test =>
    {
        var (group, committed) = (test.Join(Manual), Gate());
        await group.HandleAsync(async (record, _) =>
        {
            await group.CloseAsync(TimeSpan.Zero);
            group.Ack(record);
            await group.CommitAsync(CancellationToken.None);
            committed.SetResult();
        });
        await committed.Task;
        Assert.Equal(1, await test.Committed());
    });

    public static Task ACloseCancelsAHandlerAtItsTimeout() => With(1, 1, async test =>
    {
        var (group, started) = (test.Join(), Gate());
        var handling = group.HandleAsync(async (_, cancel) =>
        {
            started.SetResult();
            await Task.WhenAny(Task.Delay(Timeout.Infinite, cancel));
        });
        await started.Task;
        await group.CloseAsync(TimeSpan.Zero);
        await handling.WaitAsync(TimeSpan.FromSeconds(20));
        await group.CommitAsync();
        Assert.Equal(0, await test.Committed());
        await test.Warned("while it is processing messages");
    });

    public static Task ACommitDoesNotCoverAHandlerThatOutlastedTheClose() => With(1, 2, async test =>
    {
        var (group, started, finish) = (test.Join(Manual), Gate(), Gate());
        var handling = group.HandleAsync(async (record, _) =>
        {
            if (record.Offset == 1)
            {
                started.SetResult();
                await finish.Task;
            }
        });
        await started.Task;
        await group.CloseAsync(TimeSpan.Zero);
        await group.CommitAsync();
        finish.SetResult();
        await handling;
        Assert.Equal(1, await test.Committed());
    });

    public static Task ARevokeCallbackDoesNotCommitTheHandlerThatClosed() => With(1, 2, async test =>
    {
        for (var concurrency = 1; concurrency <= 2; concurrency++)
        {
            var group = test.Join(
                Manual with { Concurrency = concurrency, OnRevoked = (closing, _) => closing.CommitAsync() });
            await group.HandleAsync((record, _) =>
                record.Offset == 1 ? group.CloseAsync(TimeSpan.FromSeconds(1)) : Task.CompletedTask);
            await group.DisposeAsync();
            Assert.Equal(1, await test.Committed());
        }
    });

    private static async Task<ConsumerRecord[]> ReadBothPartitions(GroupConsumer group) =>
        [.. await group.PollAsync(1, Assert.Patience), .. await group.PollAsync(1, Assert.Patience)];

    private static async Task AssertStale(Task commit) =>
        Assert.Equal(Code.StaleEpoch, (await Assert.Fails<MqException>(commit)).Code);
}
