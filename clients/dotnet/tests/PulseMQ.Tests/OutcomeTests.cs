using System.Collections.Concurrent;
using System.Diagnostics;
using static PulseMQ.Tests.ClientTests;

namespace PulseMQ.Tests;

/// <summary>Work that hasn't run is never acked or committed silently.</summary>
internal static class OutcomeTests
{
    public static Task AnAckAfterANackIsIgnored() => With(1, 1, async client =>
    {
        var job = (await client.CreateQueueConsumer("q", ["t"]).PollAsync(1, Assert.Patience))[0];
        await job.NackAsync(Assert.Patience);
        await job.AckAsync();
        Assert.Equal(Settlement.Nack, job.Outcome);
    });

    public static async Task ACloseWarnsOfUnconfirmedAcks()
    {
        ConcurrentQueue<string> log = [];
        using var broker = await TestBroker.StartAsync();
        await using var client =
            new MqClient(broker.Address, new() { OnWarning = (text, _) => log.Enqueue(text) });
        await client.Admin.CreateTopicAsync(new("t", 1));
        await client.CreateProducer().SendAsync("t", "one");
        var worker = client.CreateQueueConsumer("q", ["t"]);
        var job = (await worker.PollAsync(1, Assert.Patience))[0];
        broker.Dispose();
        _ = job.AckAsync();
        await worker.CloseAsync(TimeSpan.Zero);
        await Assert.Eventually(
            () => log.Any(text => text.Contains("before the broker confirmed")), "expected a warning");
    }

    public static Task LatestWithAPatternReadsAllOfNewPartitions() => With(1, 1, async client =>
    {
        await client.Admin.CreateQueueAsync(new("other"), "q");
        var worker =
            client.CreateQueueConsumer("q", [], new() { Start = Position.Latest, Pattern = "t|u" });
        worker.Pause();
        while ((await client.Admin.DescribeGroupAsync("q")).Members.Count == 0)
        {
            await Task.Delay(20);
        }

        await client.Admin.AlterTopicAsync("t", partitions: 2);
        await client.Admin.CreateTopicAsync(new("u", 1));
        await client.CreateProducer().SendAsync(new("t", []) { Partition = 1 });
        await client.CreateProducer().SendAsync("u", "first");
        worker.Resume();
        var received = Acking(worker).Take(2).Select(job => $"{job.Record}");
        Assert.Equal(["t/1@0", "u/0@0"], await received.Order().ToListAsync());
    });

    public static Task AnAssignedTopicsNewPartitionIsReadFromItsBeginning() => With(1, 1, async client =>
    {
        var consumer = client.CreateConsumer();
        consumer.MetadataAge = TimeSpan.FromMilliseconds(100);
        await consumer.AssignAsync("t", Position.Latest);
        await client.Admin.AlterTopicAsync("t", partitions: 2);
        await client.CreateProducer().SendAsync(new("t", []) { Partition = 1 });
        Assert.Equal("t/1@0", $"{await consumer.FirstAsync()}");
    });

    public static Task ANackAfterTheHandlersAckFails() => With(1, 1, async client =>
    {
        var (worker, handled) = (client.CreateQueueConsumer("q", ["t"]), new TaskCompletionSource<QueueMessage>());
        var handling = worker.HandleAsync((each, _) => Task.FromResult(handled.TrySetResult(each)));
        var job = await handled.Task;
        await Assert.Eventually(() => job.Outcome is not null, "expected the handler's ack");
        await job.AckAsync();
        await Assert.Fails<InvalidOperationException>(job.NackAsync());
        await Assert.Fails<InvalidOperationException>(job.ReleaseAsync());
        await Assert.Fails<InvalidOperationException>(job.ExtendAsync(Assert.Patience));
        await worker.CloseAsync(Assert.Patience);
        await handling;
    });

    public static Task AnAckAfterTheLoopsNackFails() => With(1, 1, async client =>
    {
        await using var jobs = client.CreateQueueConsumer("q", ["t"]).GetAsyncEnumerator();
        await jobs.MoveNextAsync();
        var job = jobs.Current;
        await AckTests.AssertUnfinished(jobs.MoveNextAsync().AsTask());
        await Assert.Fails<InvalidOperationException>(job.AckAsync());
    });

    public static Task AGapIsCommittedBeforeItIsReported() => With(1, 30, async client =>
    {
        await client.Admin.SeekGroupAsync("g", new("t", 0), Position.At(10));
        await client.Admin.DeleteRecordsAsync(new("t", 0), 20);
        var group = client.CreateGroupConsumer("g", ["t"], new() { CommitInterval = new(1, 0, 0) });
        await Assert.Fails<PartitionException>(group.FirstAsync().AsTask());
        Assert.Equal(20, (await client.Admin.GetGroupOffsetsAsync("g")).Single().Committed);
        Assert.Equal(20, (await group.FirstAsync()).Offset);
    });

    public static Task ARevokeCallbackCanSendWhileTheClientCloses() => With(1, 1, async client =>
    {
        var producer = client.CreateProducer();
        Task<SendResult>? sent = null;
        var options = new GroupOptions { OnRevoked = (_, _) => sent = producer.SendAsync("t", "") };
        await client.CreateGroupConsumer("g", ["t"], options).FirstAsync();
        await client.CloseAsync(Assert.Patience);
        Assert.Equal(1, (await sent!).Offset);
    });

    public static Task LatestReadsAllOfAnIdleMembersNewPartition() => With(1, 0, async client =>
    {
        await client.Admin.CreateQueueAsync(new("t"), "q");
        var worker = client.CreateQueueConsumer("q", ["t"], new() { Start = Position.Latest });
        worker.Pause();
        while ((await client.Admin.DescribeGroupAsync("q")).Members.Count == 0)
        {
            await Task.Delay(20);
        }

        await client.Admin.AlterTopicAsync("t", partitions: 2);
        await client.CreateProducer().SendAsync(new("t", []) { Partition = 1 });
        worker.Resume();
        Assert.Equal("t/1@0", $"{(await worker.FirstAsync()).Record}");
    });

    public static async Task LatestReadsAllOfATopicThatIsCreatedLater()
    {
        using var broker = await TestBroker.StartAsync();
        var missing = new TaskCompletionSource();
        await using var client = new MqClient(broker.Address, new()
        {
            OnWarning = (text, cause) => _ = text.Contains("not exist") && missing.TrySetResult(),
        });
        var worker = client.CreateQueueConsumer("q", ["t"], new() { Start = Position.Latest });
        await missing.Task;
        worker.Pause();
        await broker.CreateTopicsAsync("t");
        await client.CreateProducer().SendAsync("t", "first");
        worker.Resume();
        Assert.Equal("first", (await worker.FirstAsync()).Record.Text);
    }

    public static Task AnOverdueHandlerIsCanceledAndNotAcked() => With(1, 1, async client =>
    {
        var brief = TimeSpan.FromSeconds(1);
        var worker =
            client.CreateQueueConsumer("q", ["t"], new() { AckTimeout = brief, HandleTimeout = brief });
        var ack = new TaskCompletionSource<Task>();
        _ = worker.HandleAsync(async (job, cancel) =>
        {
            await Task.WhenAny(Task.Delay(Timeout.Infinite, cancel));
            ack.TrySetResult(job.AckAsync());
        });
        Assert.Equal(Code.LeaseLost, (await Assert.Fails<MqException>(await ack.Task)).Code);
    });

    public static Task AReconnectReclaimsTheRestOfAnOverdueJobsLease() => With(1, 1, async client =>
    {
        var cluster = new Cluster(
            [Address.Parse((await client.Admin.DescribeClusterAsync()).Brokers.Values.Single())], new());
        var brief = TimeSpan.FromMilliseconds(1);
        var worker = new QueueConsumer(
            cluster, "q", ["t"], new() { AckTimeout = Assert.Patience, HandleTimeout = brief });
        var job = (await worker.PollAsync(1, Assert.Patience))[0];
        var renewAt = job.RenewAt;
        await Assert.Eventually(() => !job.Inbox!.IsWorking, "expected the job to be overdue");
        lock (cluster.Loop.Gate)
        {
            cluster.Pool.Open.ForEach(connection => connection.Close(new IOException()));
        }

        await client.CreateProducer().SendAsync("t", "next");
        Assert.Equal("next", (await worker.PollAsync(1, Assert.Patience))[0].Record.Text);
        Assert.Equal(renewAt.At, job.RenewAt.At, "the lease's renewal time:");
        await job.AckAsync();
        await cluster.Loop.Run(() => cluster.Close(default));
    });

    public static Task AHungJobKeepsItsSlot() => With(1, 2, async client =>
    {
        var brief = TimeSpan.FromSeconds(1);
        var worker =
            client.CreateQueueConsumer("q", ["t"], new() { AckTimeout = brief, HandleTimeout = brief });
        await using var jobs = worker.GetAsyncEnumerator();
        await jobs.MoveNextAsync();
        var inbox = jobs.Current.Inbox!;
        await Task.WhenAny(Task.Delay(Timeout.Infinite, jobs.Current.LeaseLost));
        lock (inbox.Loop.Gate)
        {
            Assert.True(inbox.HeldOf(jobs.Current.Settler).Count + inbox.Demand == 0, "expected no demand");
        }

        Assert.True(await jobs.MoveNextAsync(), "expected the worker to resume");
    });

    public static Task AnOverdueJobInATransactionIsLogged() => GroupFixture.With(1, 1, async test =>
    {
        var brief = TimeSpan.FromSeconds(1);
        var worker = test.Client.CreateQueueConsumer(
            "q", ["t"], new() { AckTimeout = brief, HandleTimeout = brief });
        var job = (await worker.PollAsync(1, Assert.Patience))[0];
        await Assert.Fails<IOException>(test.Client.TransactAsync(async tx =>
        {
            tx.Ack(job);
            await test.Warned("longer than HandleTimeout");
            throw new IOException();
        }));
    });

    public static async Task AJobInAnOpenTransactionIsCanceledLikeAnyOther()
    {
        var brief = TimeSpan.FromSeconds(1);
        await Check(new() { AckTimeout = brief, HandleTimeout = brief }, (_, _) => Task.CompletedTask);
        await Check(new(), (worker, _) => worker.CloseAsync(TimeSpan.Zero));
        await Check(new(), async (_, job) =>
        {
            await job.Inbox!.Loop.Run(() => job.Settler.Add(0, 1, Settlement.Nack, Assert.Patience));
            await Assert.Fails<MqException>(job.ExtendAsync(Assert.Patience));
        });

        // The function returns normally once it is canceled, and must commit nothing.
        static Task Check(QueueOptions options, Func<IQueueConsumer, QueueMessage, Task> endLease) =>
            With(1, 1, async client =>
            {
                var worker = client.CreateQueueConsumer("q", ["t"], options);
                var job = (await worker.PollAsync(1, Assert.Patience))[0];
                var aborted = await Assert.Fails<MqTransactionAbortedException>(
                    client.TransactAsync(async tx =>
                    {
                        tx.Ack(job);
                        await endLease(worker, job);
                        await Task.WhenAny(Task.Delay(Assert.Patience, job.LeaseLost));
                    }));
                Assert.True(job.IsLost, "expected the job to be canceled");
                Assert.Equal(Code.LeaseLost, ((MqException)aborted.InnerException!).Code);
            });
    }

    public static Task ARejectedRenewalCancelsTheJob() => With(1, 1, async client =>
    {
        var job = (await client.CreateQueueConsumer("q", ["t"]).PollAsync(1, Assert.Patience))[0];

        // Ends the lease at the broker, without the worker's knowledge.
        await job.Inbox!.Loop.Run(() => job.Settler.Add(0, 1, Settlement.Nack, Assert.Patience));
        await Assert.Fails<MqException>(job.ExtendAsync(Assert.Patience));
        await Assert.Fails<OperationCanceledException>(Task.Delay(Timeout.Infinite, job.LeaseLost));
    });

    public static async Task AnOutageThatOutlastsTheLeaseCancelsTheJob()
    {
        using var broker = await TestBroker.StartAsync();
        await broker.CreateTopicsAsync("t");
        var client = new MqClient(broker.Address);
        await client.CreateProducer().SendAsync("t", "one");
        var worker = client.CreateQueueConsumer("q", ["t"], new() { AckTimeout = new(0, 0, 2) });
        var job = (await worker.PollAsync(1, Assert.Patience))[0];
        broker.Kill();
        await Assert.Fails<OperationCanceledException>(Task.Delay(Timeout.Infinite, job.LeaseLost));
        await client.CloseAsync(TimeSpan.Zero);
    }

    public static async Task AnExitReleasesJobsAndFlushesSends()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateTopicAsync(new("t", 1));
        using var child = Process.Start(
            "dotnet", [typeof(Program).Assembly.Location, nameof(ExitWhileClosing), broker.Address]);
        await child.WaitForExitAsync();
        var attempts = Acking(client.CreateQueueConsumer("q", ["t"])).Select(job => job.Attempt);
        Assert.Equal([1, 1], await attempts.Take(2).ToListAsync());
    }

    /// <summary>Runs in a child process, which exits when this returns.</summary>
    internal static async Task ExitWhileClosing(string address)
    {
        Deadline.ExitTimeout = Assert.Patience;
        var client = new MqClient(address);
        var (producer, worker) = (client.CreateProducer(), client.CreateQueueConsumer("q", ["t"]));
        await producer.SendAsync("t", "running");
        await worker.GetAsyncEnumerator().MoveNextAsync();
        _ = worker.CloseAsync(Timeout.InfiniteTimeSpan);
        await Assert.Fails<MqException>(worker.PollAsync(1, Assert.Patience).AsTask());
        _ = client.CreateProducer().SendAsync("t", "buffered");
    }
}
