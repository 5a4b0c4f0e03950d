using System.Collections.Concurrent;
using static PulseMQ.Tests.GroupFixture;

namespace PulseMQ.Tests;

/// <summary>Only a handler's successful return finishes its messages.</summary>
internal static class GroupHandlerTests
{
    private static readonly GroupOptions Two = new() { Concurrency = 2 };

    public static Task AFailedMessageIsRedeliveredAndNotCommitted() => With(1, 5, async test =>
    {
        var group = test.Join(Two);
        List<long> offsets = [];
        for (var loop = 0; loop < 2; loop++)
        {
            await Assert.Fails<IOException>(group.HandleAsync((record, _) =>
            {
                offsets.Add(record.Offset);
                return record.Offset == 3 ? throw new IOException() : Task.CompletedTask;
            }));
        }

        Assert.Equal([0, 1, 2, 3, 3], offsets);
        await group.CloseAsync(Assert.Patience);
        await group.CommitAsync();
        Assert.Equal(3, await test.Committed());
    });

    public static Task AFailedBatchIsRedeliveredWhole() => With(1, 5, async test =>
    {
        var group = test.Join();
        List<long> offsets = [];
        for (var loop = 0; loop < 2; loop++)
        {
            await Assert.Fails<IOException>(group.HandleBatchesAsync(3, async (records, cancel) =>
            {
                offsets.AddRange(records.Select(record => record.Offset));
                await group.CommitMarkedAsync(cancel);
                throw new IOException();
            }));
        }

        Assert.Equal([0, 1, 2, 0, 1, 2], offsets);
        await group.CloseAsync(Assert.Patience);
        Assert.Equal(0, await test.Committed());
    });

    public static Task PartitionsTakeTurns() => With(2, 50, async test =>
    {
        var group = test.Join();
        await group.FirstAsync();
        List<int> partitions = [];
        await group.HandleBatchesAsync(1, async (records, cancel) =>
        {
            partitions.Add(records[0].Partition.Number);
            await Task.Delay(partitions.Distinct().Count() == 1 ? 100 : 0, cancel);
            if (partitions.Count == 100)
            {
                _ = group.CloseAsync(Assert.Patience);
            }
        });
        var afterBothBegan = partitions.SkipWhile(each => each == partitions[0]).Take(10).ToList();
        Assert.Equal(5, afterBothBegan.Count(each => each == 0));
        Assert.Equal(100, partitions.Count);
    });

    public static Task ASlowHandlersTurnEndsWithinAStoredBatch() => With(3, 0, async test =>
    {
        const int BatchRecords = 300;
        await using (var producer = test.Client.CreateProducer(new() { Linger = TimeSpan.FromMinutes(1) }))
        {
            // Each partition gets two stored batches.
            for (var i = 1; i <= 6 * BatchRecords; i++)
            {
                _ = await producer.SubmitAsync(new("t", []) { Partition = i % 3 });
                if (i % (3 * BatchRecords) == 0)
                {
                    await producer.FlushAsync();
                }
            }
        }

        var (group, handled) = (test.Join(), new long[3]);
        var handling = group.HandleAsync(async (record, cancel) =>
        {
            Assert.Equal(handled[record.Partition.Number]++, record.Offset, "the next offset:");
            if (handled.Contains(0))
            {
                Assert.True(
                    record.Offset < BatchRecords - 1,
                    "expected every partition to get a turn before a stored batch ends");
                await Task.Delay(50, cancel);
            }
        });
        await Assert.Eventually(
            () => handling.IsCompleted || handled.Sum() == 6 * BatchRecords, "expected every record");
        await group.CloseAsync(Assert.Patience);
        await handling;
        Assert.Equal(6 * BatchRecords, await test.Committed());
    });

    public static Task AHungPartitionDelaysNoOtherAndIsNotCommitted() => With(2, 5, async test =>
    {
        var (group, release) = (test.Join(Two), Gate());
        var (calls, token) = (new int[2], CancellationToken.None);
        var handling = group.HandleAsync((record, cancel) =>
        {
            Interlocked.Increment(ref calls[record.Partition.Number]);
            if (record.Partition.Number == 1)
            {
                return Task.CompletedTask;
            }

            token = cancel;
            return release.Task;
        });
        await Assert.Eventually(() => calls is [1, 5], "expected partition 1 to continue");
        await Assert.Fails<InvalidOperationException>(group.PollAsync(1, TimeSpan.Zero).AsTask());
        await Assert.Fails<InvalidOperationException>(group.HandleAsync((_, _) => release.Task));
        await group.CommitAsync();

        await group.CloseAsync(TimeSpan.FromSeconds(1));
        await handling;
        await Assert.Eventually(() => token.IsCancellationRequested, "expected a canceled token");
        release.SetResult();
        await Assert.Eventually(() => !group.Handout.HasCalls, "expected the call to end");
        await group.CommitAsync();
        Assert.Equal(5, await test.Committed());
        Assert.Equal([1, 5], calls);
    });

    public static Task AFailureWaitsForTheOtherCalls() => With(2, 2, async test =>
    {
        var (group, started, failing) = (test.Join(Two), Gate(), Gate());
        await Assert.Fails<IOException>(group.HandleAsync(async (record, cancel) =>
        {
            if (record.Partition.Number == 1)
            {
                await started.Task;
                failing.SetResult();
                throw new IOException();
            }

            started.SetResult();
            await failing.Task;
            await Task.Delay(1000, cancel);
        }));
        await group.CloseAsync(Assert.Patience);
        Assert.Equal(1, await test.Committed());
    });

    public static Task ACloseOrACancellationFinishesOnlyTheRunningCall() => With(1, 5, async test =>
    {
        var group = test.Join(Two);
        using var stopping = new CancellationTokenSource();
        await Assert.Fails<OperationCanceledException>(
            group.HandleAsync((_, _) => stopping.CancelAsync(), stopping.Token));

        var closing = Task.CompletedTask;
        await group.HandleAsync((_, cancel) =>
        {
            closing = group.CloseAsync(Assert.Patience);
            return Assert.Eventually(() => group.Handout.Status.Closed, "expected the close to begin");
        });
        await closing;
        Assert.Equal(2, await test.Committed());
    });

    public static Task InManualModeACommitCoversTheSuccessfulCalls() => With(1, 3, async test =>
    {
        var group = test.Join(Two with { AutoMark = false });
        await Assert.Fails<IOException>(group.HandleAsync(
            (record, _) => record.Offset == 2 ? throw new IOException() : Task.CompletedTask));
        await group.CommitMarkedAsync();
        Assert.Equal(0, await test.Committed());
        await group.CommitAsync();
        Assert.Equal(2, await test.Committed());
    });

    public static Task ARebalanceWaitsForRunningCalls() => With(2, 1, async test =>
    {
        var (calls, release) = (0, Gate());
        _ = test.Join(Two).HandleAsync((_, _) =>
        {
            Interlocked.Increment(ref calls);
            return release.Task;
        });
        await Assert.Eventually(() => calls == 2, "expected two calls");
        var second = test.Join();
        Assert.Equal([], await second.PollAsync(1, TimeSpan.FromSeconds(1.5)));
        release.SetResult();
        await Assert.Eventually(() => second.Assignment.Count == 1, "expected a partition to move");
        Assert.Equal([], await second.PollAsync(1, TimeSpan.FromSeconds(0.5)));
    });

    public static Task ARebalanceCancelsACallAtItsDeadline() => With(2, 1, async test =>
    {
        var calls = 0;
        var group = test.Join(Two with { RebalanceTimeout = TimeSpan.FromSeconds(4) });
        var handling = group.HandleAsync((_, cancel) =>
        {
            Interlocked.Increment(ref calls);
            return Task.Delay(Timeout.Infinite, cancel);
        });
        await Assert.Eventually(() => calls == 2, "expected two calls");
        Assert.Equal(0, (await test.Join().FirstAsync()).Offset);
        await test.Warned("did not return in time");
        Assert.True(!handling.IsCompleted, "expected the loop to continue");
    });

    public static Task AnOverlongBatchLeavesTheGroupAndComesBackSmaller() => With(1, 8, async test =>
    {
        ConcurrentQueue<int> sizes = [];
        var group = test.Join(Two with { PollInterval = TimeSpan.FromSeconds(2) });
        _ = group.HandleBatchesAsync(8, (records, cancel) =>
        {
            sizes.Enqueue(records.Count);
            return Task.Delay(sizes.Count == 1 ? Timeout.Infinite : 0, cancel);
        });
        await test.Warned("did not return within PollInterval");
        await Assert.Eventually(() => sizes.Skip(1).Sum() == 8, "expected the batch again");
        Assert.Equal([8, 1], sizes.Take(2));
    });

    public static Task OneHungCallDoesNotBlockItsPartition() => With(1, 8, async test =>
    {
        var (release, sizes) = (Gate(), new ConcurrentQueue<int>());
        var group = test.Join(Two with { PollInterval = TimeSpan.FromSeconds(2) });
        _ = group.HandleBatchesAsync(8, (records, _) =>
        {
            sizes.Enqueue(records.Count);
            return sizes.Count == 1 ? release.Task : Task.CompletedTask;
        });
        await Assert.Eventually(() => sizes.Skip(1).Sum() == 8, "expected the batch again");
        Assert.Equal([8, 1], sizes.Take(2));
        release.SetResult();
    });

    public static Task ALateReturnNeitherFinishesNorFreesTheNewerCall() => With(2, 2, async test =>
    {
        var (hung, repeated, calls) = (Gate(), Gate(), new int[2]);
        var group = test.Join(Two with { PollInterval = TimeSpan.FromSeconds(4) });
        _ = group.HandleAsync((record, _) =>
            (record.Partition.Number, Interlocked.Increment(ref calls[record.Partition.Number])) switch
            {
                (0, 1) => hung.Task,
                (0, 2) => repeated.Task,
                _ => Task.CompletedTask,
            });
        await Assert.Eventually(() => calls[0] == 2, "expected the hung call's message again");

        // Only the hung call's slot can take the next message.
        await using var producer = test.Client.CreateProducer();
        await producer.SendAsync(new("t", []) { Partition = 1 });
        hung.SetResult();
        await Assert.Eventually(() => calls[1] == 3, "expected the other partition to continue");
        await group.CommitAsync();
        Assert.Equal(2, calls[0]);
        Assert.True(await test.Committed() is 2 or 3, "expected only the other partition's commits");
        repeated.SetResult();
        await Assert.Eventually(() => calls[0] == 3, "expected the partition's next message");
    });

    public static Task AnOverdueCallCannotMarkOrAckTheNewerCallsMessage() => With(1, 1, async test =>
    {
        var (release, records) = (Gate(), new ConcurrentQueue<ConsumerRecord>());
        var group = test.Join(Two with { PollInterval = TimeSpan.FromSeconds(4) });
        _ = group.HandleAsync((record, _) =>
        {
            records.Enqueue(record);
            return release.Task;
        });
        await Assert.Eventually(() => records.Count == 2, "expected the hung call's message again");
        group.MarkProcessed(records.First());
        var failure = await Assert.Fails<MqException>(test.Client.TransactAsync(tx =>
        {
            tx.Ack(group, records.First());
            return Task.CompletedTask;
        }));
        Assert.Equal(Code.TransactionAborted, failure.Code);
        Assert.True(failure.InnerException is MqException { Code: Code.StaleEpoch }, "expected a stale ack");
        await group.CommitAsync();
        Assert.Equal(0, await test.Committed());
        release.SetResult();
    });

    public static Task TwoHungCallsBlockOnlyTheirPartition() => With(2, 1, async test =>
    {
        var (first, later, calls) = (Gate(), Gate(), new int[2]);
        var group = test.Join(new() { Concurrency = 3, PollInterval = TimeSpan.FromSeconds(2) });
        _ = group.HandleAsync((record, _) =>
            (record.Partition.Number, Interlocked.Increment(ref calls[record.Partition.Number])) switch
            {
                (0, 1) => first.Task,
                (0, _) => later.Task,
                _ => Task.CompletedTask,
            });
        await test.Warned("until an earlier handler call returns");
        await using var producer = test.Client.CreateProducer();
        for (var sent = 2; sent <= 3; sent++)
        {
            await producer.SendAsync(new("t", []) { Partition = 1 });
            await Assert.Eventually(() => calls[1] >= sent, "expected the other partition to continue");
        }

        await group.CommitAsync();
        Assert.Equal(2, calls[0]);
        Assert.True(await test.Committed() is 2 or 3, "expected only the other partition's commits");
        first.SetResult();
        await Assert.Eventually(() => calls[0] == 3, "expected the hung calls' message again");
        later.SetResult();
    });

    public static Task TheLoopSurvivesADeletedTopic() => With(1, 1, async test =>
    {
        var seen = 0;
        var handling = test.Join().HandleBatchesAsync(9, (records, _) => Task.FromResult(seen += records.Count));
        await Assert.Eventually(() => seen == 1, "expected the first record");
        await test.Client.Admin.DeleteTopicAsync("t");
        await test.CreateTopic(1, 2);
        await Assert.Eventually(() => seen == 3 || handling.IsCompleted, "expected the new records");
        Assert.Equal(3, seen);
    });

    public static Task AnAbortedTransactionRewindsAfterItsCall() => With(1, 2, async test =>
    {
        var group = test.Join(Two);
        ConcurrentQueue<long> offsets = [];
        _ = group.HandleAsync((record, cancel) => Task.WhenAny(test.Client.TransactAsync(
            tx =>
            {
                offsets.Enqueue(record.Offset);
                tx.Ack(group, record);
                return offsets.Count == 1 ? throw new IOException() : Task.CompletedTask;
            },
            cancel: cancel)));
        await Assert.Eventually(() => offsets.Count == 3, "expected a redelivery");
        await group.CloseAsync(Assert.Patience);
        Assert.Equal([0, 0, 1], offsets.ToList());
        Assert.Equal(2, await test.Committed());
    });
}
