using System.Collections.Concurrent;
using System.Diagnostics;

namespace PulseMQ.Tests;

/// <summary>
/// Against real brokers: what is .NET's own, and what the conformance kit does not reach.
/// </summary>
internal static class ClientTests
{
    private static readonly ProducerOptions Patient = new()
    {
        BatchRecords = 5,
        DeliveryTimeout = Assert.Patience,
    };

    public static async Task ProducerAndMembersFollowTheLeaders()
    {
        string[] seeds =
            [TestBroker.FreeAddress(), TestBroker.FreeAddress(), TestBroker.FreeAddress()];
        var brokers = await Task.WhenAll(seeds.Select(StartNode));
        using TestBroker first = brokers[0], second = brokers[1], third = brokers[2];
        await AwaitThreeVoters(first.Address);
        await using var client = new MqClient(first.Address);
        await client.Admin.CreateTopicAsync(new("t", 3, 3));
        var producer = client.CreateProducer(Patient);
        await using var stream = Acking(client.CreateGroupConsumer("stream", ["t"]))
            .DistinctBy(record => $"{record}")
            .GetAsyncEnumerator();
        await using var queue = Acking(client.CreateQueueConsumer("queue", ["t"]))
            .DistinctBy(message => $"{message.Record}")
            .GetAsyncEnumerator();
        foreach (var (round, broker) in brokers.Index())
        {
            var numbers = Enumerable.Range(round * 600, 600).ToList();
            var sent =
                numbers.ConvertAll(n => producer.SendAsync(new("t", []) { Partition = n % 3 }));
            await sent[0];
            broker.Kill();
            foreach (var (n, result) in numbers.Zip(sent))
            {
                Assert.Equal(n / 3, (await result).Offset);
                Assert.True(await stream.MoveNextAsync() && await queue.MoveNextAsync(), "ended");
            }

            await broker.RestartAsync();
        }

        Task<TestBroker> StartNode(string own, int index) =>
            TestBroker.StartAsync(
                $"broker.node-id={index + 1}",
                $"cluster.listen={own}",
                "cluster.seeds=" + string.Join(',', seeds),
                "replication.factor=3");
    }

    public static async Task GroupQueriesWaitForALeader()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateTopicAsync(new("t", 1));
        await client.CreateProducer().SendAsync("t", "one");
        await client.Admin.SeekGroupAsync("g", new("t", 0), Position.Latest);
        broker.Kill();
        var offsets = client.Admin.GetGroupOffsetsAsync("g");
        var groups = client.Admin.ListGroupsAsync();
        var queue = client.Admin.DescribeQueueAsync("unused");
        await broker.RestartAsync();
        Assert.Equal(1, (await offsets).Single().Committed);
        Assert.Equal(["g"], await groups);
        Assert.Equal([], await queue);
    }

    public static Task OnlyTheRecordsToBlameFail() => With(1, 0, async client =>
    {
        await client.Admin.CreateTopicAsync(
            new("c", 1) { Settings = { ["cleanup.policy"] = "compact" } });
        var producer = client.CreateProducer();
        var keyless = producer.SendAsync("c", "no key");
        var ahead = producer.SendAsync(new("c", []) { Key = [1], Timestamp = 1L << 45 });
        Assert.Equal(0, (await producer.SendAsync("c", "good", "key")).Offset);
        Assert.Equal(Code.InvalidRequest, (await Assert.Fails<SendException>(keyless)).Code);
        Assert.Equal(Code.InvalidTimestamp, (await Assert.Fails<SendException>(ahead)).Code);
    });

    public static async Task ARecordThatWaitsForRoomCanBeCancelled()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateTopicAsync(new("t", 1));
        var producer = client.CreateProducer(Patient with { BufferRecords = 1 });
        using var cancel = new CancellationTokenSource();
        broker.Kill();
        _ = producer.SendAsync("t", "first");
        var withdrawn = producer.SendAsync("t", "withdrawn", cancel: cancel.Token);
        var last = producer.SendAsync("t", "last");
        await cancel.CancelAsync();
        await Assert.Fails<OperationCanceledException>(withdrawn);
        await broker.RestartAsync();
        Assert.Equal(1, (await last).Offset);
    }

    public static Task MorePartitionsThanFetchesFitASmallBuffer() => With(80, 800, async client =>
    {
        foreach (var push in (bool[])[false, true])
        {
            await using var consumer =
                client.CreateConsumer(new() { BufferBytes = 1000, Push = push });
            await consumer.AssignAsync("t", Position.Earliest);
            Assert.Equal(800, await consumer.Take(800).DistinctBy(r => $"{r}").CountAsync());
        }
    });

    public static Task WhatALoopIsLeftWithComesAgain() => With(1, 5, async client =>
    {
        var options = new GroupOptions
        {
            OnAssigned = (member, partitions) => member.SeekAsync(partitions[0], Position.At(2)),
        };
        var group = client.CreateGroupConsumer("g", ["t"], options);
        Assert.Equal([2, 3], await Acking(group).Take(2).Select(record => record.Offset).ToArrayAsync());
        Assert.Equal(3, (await group.FirstAsync()).Offset);
        await group.DisposeAsync();
        Assert.Equal(3, (await client.Admin.GetGroupOffsetsAsync("g"))[0].Committed);

        var queue = client.CreateQueueConsumer("q", ["t"]);
        await queue.FirstAsync();
        queue.Pause();
        Assert.Equal(0, (await queue.PollAsync(1, TimeSpan.FromMilliseconds(100))).Count);
        queue.Resume();
        Assert.Equal(2, (await Acking(queue).FirstAsync(message => message.Record.Offset == 0)).Attempt);
    });

    public static Task AFailedAssignmentCallbackEndsTheConsumer() => With(1, 1, async client =>
    {
        foreach (var concurrency in (int[])[1, 2])
        {
            var cause = new IOException("the stored offsets are unavailable");
            var group = client.CreateGroupConsumer(
                "g", ["t"], new() { Concurrency = concurrency, OnAssigned = (_, _) => throw cause });
            var error = await Assert.Fails<MqException>(
                group.HandleAsync((_, _) => throw new InvalidOperationException("expected no message")));
            Assert.True(error.InnerException == cause && !error.Temporary, $"got {error}");
            await Assert.Fails<MqException>(group.PollAsync(1, TimeSpan.Zero).AsTask());
        }

        Assert.Equal(0, (await client.CreateGroupConsumer("g", ["t"]).FirstAsync()).Offset);
    });

    public static Task TheIdHeaderIsRejected() => With(1, 0, async client =>
    {
        var record = new ProducerRecord("t", []) { Id = "a", Headers = [Header.Of("mq-id", "a")] };
        var error = Assert.Throws<ArgumentException>(() => client.CreateProducer().TrySend(record, out _));
        Assert.True(error.Message.Contains("set Id"), $"wanted the option's name, got {error}");
        await Assert.Fails<MqTransactionAbortedException>(client.TransactAsync(tx => tx.SendAsync(record)));
    });

    public static Task ATraceGoesFromSendToHandler() => With(1, 0, async client =>
    {
        ConcurrentQueue<Activity> ended = [];
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == "PulseMQ",
            Sample = (ref _) => ActivitySamplingResult.AllData,
            ActivityStopped = ended.Enqueue,
        };
        ActivitySource.AddActivityListener(listener);
        await client.CreateProducer().SendAsync("t", "one");
        var group = client.CreateGroupConsumer("g", ["t"]);
        await Assert.Fails<IOException>(group.HandleAsync((_, _) => throw new IOException()));
        Assert.Equal(
            ["send t Unset", "process t Error"],
            ended.Select(each => $"{each.DisplayName} {each.Status}"));
        Assert.Equal(ended.First().Id, ended.Last().ParentId);
    });

    public static async Task AFailingReceiveHookSkipsNothing()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client =
            new MqClient(broker.Address, new() { OnReceive = _ => throw new IOException() });
        await client.Admin.CreateTopicAsync(new("t", 1));
        await client.CreateProducer().SendAsync("t", "one");
        var records = await client.CreateGroupConsumer("g", ["t"]).PollAsync(1, Assert.Patience);
        Assert.Equal("one", records[0].Text);
    }

    public static Task ACanceledJobKeepsItsAttempt() => With(1, 1, async client =>
    {
        List<long> attempts = [];
        for (var i = 0; i < 3; i++)
        {
            using var stopping = new CancellationTokenSource();
            await using var worker = client.CreateQueueConsumer("q", ["t"]);
            await Assert.Fails<OperationCanceledException>(worker.HandleAsync(
                async (job, cancel) =>
                {
                    attempts.Add(job.Attempt);
                    await stopping.CancelAsync();
                    cancel.ThrowIfCancellationRequested();
                },
                stopping.Token));
        }

        Assert.Equal([1, 1, 1], attempts);
    });

    /// <summary>A new cluster already serves clients while only its first node votes.</summary>
    private static async Task AwaitThreeVoters(string address)
    {
        var (seeds, _) = Address.ParseSeeds(address);
        var cluster = new Cluster(seeds, new());
        while (await cluster.Loop.Run(CountVoters) < 3)
        {
            await Task.Delay(20);
        }

        await cluster.Loop.Run(() => cluster.Close(Deadline.After(Assert.Patience)));

        async Task<int> CountVoters()
        {
            try
            {
                var request = new DescribeClusterRequest { Moves = false };
                var answer = await cluster.CallAny<DescribeClusterResponse>(request.Write);
                return answer.Nodes.Count(node => node.Voter);
            }
            catch (MqException e) when (e.Retriable)
            {
                return 0;
            }
        }
    }

    /// <summary>Runs a test with a topic "t" that has so many partitions and records.</summary>
    internal static async Task With(int partitions, int records, Func<MqClient, Task> test)
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateTopicAsync(new("t", partitions));
        var producer = client.CreateProducer(Patient);
        for (var i = 0; i < records; i++)
        {
            _ = await producer.SubmitAsync(new("t", []) { Partition = i % partitions });
        }

        await producer.DisposeAsync();
        await test(client);
    }

    /// <summary>A loop whose body ends with an ack.</summary>
    internal static async IAsyncEnumerable<ConsumerRecord> Acking(GroupConsumer consumer)
    {
        await foreach (var record in consumer)
        {
            yield return record;
            consumer.Ack(record);
        }
    }

    /// <summary>A loop whose body ends with an ack.</summary>
    internal static async IAsyncEnumerable<QueueMessage> Acking(QueueConsumer worker)
    {
        await foreach (var job in worker)
        {
            yield return job;
            job.Ack();
        }
    }
}
