using System.Threading.Channels;

namespace PulseMQ.Tests;

/// <summary>Failed jobs and queue settings.</summary>
internal static class JobTests
{
    public static async Task ChangedSettingsAndMissingTopicsAreReported()
    {
        using var broker = await TestBroker.StartAsync();
        var warnings = Channel.CreateUnbounded<string>();
        await using var client = new MqClient(
            broker.Address, new() { OnWarning = (text, _) => warnings.Writer.TryWrite(text) });
        await client.Admin.CreateQueueAsync(new("t", 1));
        var changed = new NewTopic("t")
        {
            Settings = { ["queue.backoff.ms"] = "60000, 90000", ["retention.bytes"] = "1024MiB" },
        };
        var differs = await Assert.Fails<MqException>(client.Admin.CreateQueueAsync(changed));
        Assert.True(
            differs.Code == Code.TopicExists && differs.Message.Contains("not '60000, 90000'"),
            $"wanted the difference, got {differs}");
        await client.Admin.CreateOrUpdateQueueAsync(changed);
        await client.Admin.CreateQueueAsync(changed);
        var settings = (await client.Admin.DescribeTopicAsync("t")).Settings;
        Assert.Equal("reject-producers", settings["retention.unfinished"]);
        Assert.Equal("1GiB", settings["retention.bytes"]);
        client.CreateQueueConsumer("t", ["t", "emials"]);
        await NextWarningHas("topic 'emials' does not exist");

        async Task NextWarningHas(string text)
        {
            var warning = await warnings.Reader.ReadAsync();
            Assert.True(warning.Contains(text), $"wanted {text}, got {warning}");
        }
    }

    public static Task AnExistingTopicGetsADeadLetterTopic() => ClientTests.With(1, 0, async client =>
    {
        const string Key = "dead.letter.topic";
        var admin = client.Admin;
        await Assert.Fails<MqException>(admin.CreateOrUpdateQueueAsync(new("t", 1, Replicas: 2)));
        await Assert.Fails<MqException>(
            admin.CreateOrUpdateQueueAsync(new("t") { Settings = { ["durability"] = "wrong" } }));
        await Assert.Fails<ArgumentException>(admin.CreateQueueAsync(With("t")));
        await admin.CreateQueueAsync(With(""));
        Assert.Equal(["t"], (await admin.ListTopicsAsync()).Where(name => name[0] != '_'));

        await admin.CreateQueueAsync(With("failed"));
        await admin.CreateQueueAsync(new("t"));
        Assert.Equal("failed", await Current());
        var differs = await Assert.Fails<MqException>(admin.CreateQueueAsync(With("other")));
        Assert.Equal(Code.TopicExists, differs.Code);
        await admin.CreateOrUpdateQueueAsync(With("other"));
        Assert.Equal("other", await Current());
        await admin.CreateOrUpdateQueueAsync(With(""));
        Assert.Equal("", await Current());

        static NewTopic With(string dead) => new("t") { Settings = { [Key] = dead } };

        async Task<string> Current() => (await admin.DescribeTopicAsync("t")).Settings[Key];
    });

    public static Task RepeatedBackoffStepsAreNoDifference() => ClientTests.With(1, 0, async client =>
    {
        await client.Admin.CreateQueueAsync(With("1s,5s,5000ms"));
        await client.Admin.CreateQueueAsync(With("1000000us,5s,5000000000ns"));
        var differs = await Assert.Fails<MqException>(client.Admin.CreateQueueAsync(With("1s,1s,5s")));
        Assert.Equal(Code.TopicExists, differs.Code);

        static NewTopic With(string backoff) => new("q") { Settings = { ["queue.backoff.ms"] = backoff } };
    });

    public static async Task AMirrorGetsNoDeadLetterTopic()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address, new() { RequestTimeout = new(0, 0, 5) });
        await client.Admin.CreateTopicAsync(new("t", 1) { Settings = { ["mirror"] = "true" } });

        // Only the topics matter here, and not whether the group can start before a promotion.
        await client.Admin.CreateQueueAsync(new("t")).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Assert.Equal(["t"], (await client.Admin.ListTopicsAsync()).Where(name => name[0] != '_'));
    }

    public static async Task AFailedJobIsFoundAndReplayedOnce()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address, new() { OnWarning = (_, _) => { } });
        var (admin, producer) = (client.Admin, client.CreateProducer());
        var (jobs, dead) = (new Partition("t", 0), new Partition("t.dead", 0));
        await admin.CreateQueueAsync(
            new("t", 1) { Settings = { ["queue.max.deliveries"] = "1", ["dedup.window.ms"] = "1h" } });
        await producer.SendAsync("t", "unprintable");
        Assert.Equal(JobState.Ready, (await admin.FindJobAsync("t", jobs, 0)).State);

        var worker = client.CreateQueueConsumer("t", ["t"]);
        var working = worker.HandleAsync(Fail);
        var reader = client.CreateConsumer();
        await reader.AssignAsync(dead, Position.Earliest);
        Assert.True((await Next()).Header("mq-reason")!.Contains("no readable"), "wanted a reason");
        await producer.SendAsync(
            new("t", [.. "job"u8]) { Id = "a", Priority = 2, Headers = [Header.Of("h", "v")] });
        await Next();
        await worker.DisposeAsync();
        await working;
        var job = await admin.FindJobAsync("t", "t", "a");
        Assert.Equal(JobState.Dead, job.State);
        Assert.True(
            job.Reason.EndsWith("cannot send", StringComparison.Ordinal)
                && job.Stack.StartsWith(
                    "PulseMQ.Tests.JobTests.Fail (JobTests.cs:", StringComparison.Ordinal)
                && job.Stack.Contains("Caused by: IOException: disk")
                && !job.Stack.Contains("Process"),
            $"got {job}");

        Assert.Equal(true, await admin.DiscardDeadLetterAsync(dead, 0));
        Assert.Equal(false, await admin.ReplayDeadLetterAsync(dead, 0));
        foreach (var (again, sent) in new[] { (false, true), (false, false), (true, true) })
        {
            Assert.Equal(sent, await admin.ReplayDeadLetterAsync(dead, 1, again));
        }

        var missing = await Assert.Fails<MqException>(admin.ReplayDeadLetterAsync(dead, 2));
        Assert.Equal(Code.OffsetOutOfRange, missing.Code);
        await producer.SendAsync("t", "last");
        await reader.AssignAsync(jobs, Position.At(2));
        string[] names = ["mq-group", "mq-id", "mq-priority", "h"];
        Assert.Equal(["t", "a", "2", "v"], names.Select((await Next()).Header).ToArray());
        Assert.Equal<string?[]>(["job", "last"], [(await Next()).Text, (await Next()).Text]);

        await admin.AlterTopicAsync("t", new Dictionary<string, string?> { ["dead.letter.topic"] = null });
        var foreign = await Assert.Fails<MqException>(admin.ReplayDeadLetterAsync(dead, 1, true));
        Assert.True(foreign.Message.Contains("does not use"), $"got {foreign}");
        await admin.AlterQueueAsync("t", new Dictionary<string, string?> { ["dead.letter.topic"] = "t.dead" });
        Assert.True(await admin.ReplayDeadLetterAsync(dead, 1, true), "the group's own topic is trusted");

        await admin.AlterTopicAsync("t", new Dictionary<string, string?> { ["dead.letter.topic"] = "t.dead" });
        await admin.DeleteGroupAsync("t");
        var absent = await Assert.Fails<MqException>(admin.ReplayDeadLetterAsync(dead, 1, true));
        Assert.Equal(Code.UnknownGroup, absent.Code);
        await admin.SeekGroupAsync("t", jobs, Position.Earliest);
        Assert.True(await admin.DescribeQueueAsync("t") is [], "wanted a consumer group");
        Assert.True(await admin.ReplayDeadLetterAsync(dead, 1, true), "wanted a replay to a consumer group");

        async Task<ConsumerRecord> Next() => (await reader.PollAsync(1, Assert.Patience))[0];
    }

    public static async Task AJobAtTheSizeLimitIsReplayed()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address, new() { OnWarning = (_, _) => { } });
        var dead = new Partition("t.dead", 0);
        await client.Admin.CreateQueueAsync(new("t", 1) { Settings = { ["queue.max.deliveries"] = "1" } });
        var largest = new string('x', (1 << 20) - 76); // The rest is the batch's overhead.
        await client.CreateProducer().SendAsync("t", largest);
        var worker = client.CreateQueueConsumer("t", ["t"]);
        var working = worker.HandleAsync(Fail);
        var reader = client.CreateConsumer();
        await reader.AssignAsync(dead, Position.Earliest);
        await reader.PollAsync(1, Assert.Patience);
        await worker.DisposeAsync();
        await working;
        Assert.Equal(true, await client.Admin.ReplayDeadLetterAsync(dead, 0));
    }

    public static async Task AnIdleProducerSeesNewPartitionsBeforeItSends()
    {
        using var broker = await TestBroker.StartAsync();
        await using var other = new MqClient(broker.Address);
        await other.Admin.CreateTopicAsync(new("t", 1));
        var cluster = new Cluster(Address.ParseSeeds(broker.Address).Item1, new());
        var producer = new Producer(cluster, new());
        await producer.SendAsync("t", "job", "a");
        await other.Admin.AlterTopicAsync("t", partitions: 8);
        cluster.Metadata.Known("t")!.RecentUntil = Deadline.After(TimeSpan.Zero);
        var sent = await producer.SendAsync("t", "job", "a");
        await cluster.Loop.Run(() => cluster.Close(Deadline.After(Assert.Patience)));
        Assert.True(sent.Partition.Number != 0, "the producer used the old partition count");
    }

    private static async Task Fail(QueueMessage job, CancellationToken cancel)
    {
        await Task.Yield();
        throw job.Record.Text == "unprintable"
            ? new UnprintableException()
            : new InvalidOperationException("cannot send", new IOException("disk"));
    }

    private sealed class UnprintableException : Exception
    {
        public override string Message => Data["missing"]!.ToString()!;
    }
}
