namespace PulseMQ.Tests;

internal static class LingerTests
{
    private static readonly TimeSpan Millisecond = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan Length = 10 * Millisecond;

    public static void KeyedMessagesFormBatches()
    {
        var (model, random) = (new Model(), new Random(1));
        for (; model.Now < 1000 * Millisecond; model.Now += Millisecond / 100)
        {
            model.Senders.ForEach(sender => sender.Tick());
            model.Senders[random.Next(model.Senders.Count)].Add();
        }

        model.Linger.Flush();
        var size = 100_000.0 / model.Requests;
        Assert.True(size >= 7, $"expected at least 7 messages per request, got {size}");
    }

    public static void OnlyTheDefaultLingerGrowsWithTheBusyPartitions()
    {
        int[] counts = [0, 8, 128, 1000];
        Assert.Equal([1, 1, 16, 25], counts.Select(busy => Milliseconds(new(), busy)));
        Assert.Equal(1, Milliseconds(new() { Linger = Millisecond }, 1000));
        Assert.Equal(2, Milliseconds(new(), 128, messages: 500));

        static double Milliseconds(ProducerOptions options, int busy, int messages = 100_000)
        {
            var linger = new Linger(options.FixedLinger, () => default, () => messages);
            for (var i = 0; i < busy; i++)
            {
                new Linger.Entry(linger, () => { }).SetBusy(true);
            }

            return linger.Length.TotalMilliseconds;
        }
    }

    public static async Task BatchesAreSentAfterTheirLingerWithoutAnyResponse()
    {
        using var cluster = new FakeCluster();
        var client = new MqClient(cluster.Address(1));
        var producer = client.CreateProducer(new() { Linger = Length });
        for (var i = 0; i < 16; i++)
        {
            _ = producer.SendAsync(new("t", [1]) { Partition = i % 8 });
            await cluster.Next<ProduceRequest>();
        }

        Assert.Equal(16, (await Assert.Fails<SendsFailedException>(client.CloseAsync(TimeSpan.Zero))).Count);
    }

    public static void APartitionWithoutALeaderPassesItsTurnOn()
    {
        var model = new Model();
        model.Senders[..7].ForEach(sender => sender.Add());
        Assert.Equal(4, model.Requests);
        model.Senders[4].HasLeader = false;
        model.Now += Millisecond;
        model.Senders[0].Tick();
        Assert.True(model.Senders[5].AckAt is not null, "expected the next batch to be sent");
        Assert.Equal(5, model.Requests);
    }

    public static async Task TheOldestBatchIsSentWhenARequestEnds()
    {
        using var cluster = new FakeCluster();
        await using var client = new MqClient(cluster.Address(1));
        var producer =
            client.CreateProducer(new() { Linger = TimeSpan.FromHours(1), BatchRecords = 2 });
        for (var i = 0; i < 8; i++)
        {
            var result = Send(i); // A lone message never waits.
            (await Expect(i)).Respond(FakeCluster.Stored);
            await result;
        }

        List<FakeCluster.Request> open = [];
        for (var i = 0; i < 4; i++)
        {
            _ = Send(i);
            open.Add(await Expect(i));
        }

        Array.ForEach([5, 4, 0, 3, 3], partition => _ = Send(partition));
        await Expect(3); // A full batch never waits.

        open[0].Respond(FakeCluster.Stored);
        await Expect(5);
        open[1].Fail(new() { Code = Code.InvalidRequest, Text = "" });
        await Expect(4);

        _ = Send(2);
        var flushed = producer.FlushAsync();
        await Expect(0);
        await Expect(2);

        // Requests that end with their connection no longer count as in flight.
        cluster.On<ProduceRequest>(request => request.Respond(FakeCluster.Stored));
        open[0].Stream.Close();
        Assert.Equal(1, (await Assert.Fails<SendsFailedException>(flushed)).Count);
        await Send(7);

        Task Send(int partition) => producer.SendAsync(new("t", [1]) { Partition = partition });

        async Task<FakeCluster.Request> Expect(int partition)
        {
            var request = await cluster.Next<ProduceRequest>();
            Assert.Equal(partition, (int)request.Frame.As<ProduceRequest>().Partition);
            return request;
        }
    }

    /// <summary>A producer with 128 partitions on a fake clock. Its acks take 1 ms.</summary>
    private sealed class Model
    {
        public Model()
        {
            Linger = new(Length, () => Now, () => 0);
            Senders = [.. Enumerable.Range(0, 128).Select(_ => new Sender(this))];
        }

        public Linger Linger { get; }
        public List<Sender> Senders { get; }
        public TimeSpan Now { get; set; }
        public int Requests { get; set; }
    }

    private sealed class Sender(Model model)
    {
        private TimeSpan? opened;

        public TimeSpan? AckAt { get; private set; }
        public bool HasLeader { get; set; } = true;

        private Linger.Entry Entry => field ??= new(model.Linger, Send);

        public void Add()
        {
            opened ??= model.Now;
            Send();
        }

        public void Tick()
        {
            if (model.Now == AckAt)
            {
                AckAt = null;
                Entry.SetBusy(false);
                Send();
                model.Linger.SendOldest();
            }
            else if (model.Now == opened + Length)
            {
                Send();
                Assert.True(opened is null, "expected the batch to be sent after its linger");
            }
        }

        private void Send()
        {
            if (HasLeader && opened is { } time && Entry.IsDue(time, idle: AckAt is null))
            {
                model.Requests++;
                (opened, AckAt) = (null, model.Now + Millisecond);
                Entry.SetBusy(true);
            }
        }
    }
}
