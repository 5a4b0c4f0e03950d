namespace PulseMQ.Tests;

/// <summary>The examples of the README: orders, a billing group, and emails with retries.</summary>
internal static class ShopTests
{
    public static async Task OrdersAreBilled()
    {
        using var broker = await TestBroker.StartAsync();
        var address = broker.Address;

        await using var client = await MqClient.ConnectAsync(address);
        await client.Admin.CreateTopicAsync(new("orders", Partitions: 4));
        await client.CreateProducer().SendAsync("orders", "2 books", key: "customer-7");

        var billing = client.CreateGroupConsumer("billing", ["orders"]);
        await foreach (var order in billing)
        {
            Console.WriteLine($"{order.KeyText} ordered {order.Text}");
            await billing.CommitAsync();
            break;
        }

        Assert.Equal(1, (await client.Admin.GetGroupOffsetsAsync("billing")).Single().Committed);
    }

    public static async Task EmailsAreRetriedAndReplayed()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = await MqClient.ConnectAsync(broker.Address);
        var (serverIsUp, sent) = (false, new TaskCompletionSource<string?>());

        await client.Admin.CreateTopicAsync(new("emails.dead"));
        await client.Admin.CreateTopicAsync(
            new("emails") { Settings = { ["dead.letter.topic"] = "emails.dead" } });

        using var host = new CancellationTokenSource();
        var working = Work(host.Token);

        var producer = client.CreateProducer();
        await producer.SendAsync("emails", "welcome");
        var letter = await client.CreateGroupConsumer("replay", ["emails.dead"]).FirstAsync();
        Assert.Equal("5", letter.Header("mq-attempts"));
        serverIsUp = true;
        await producer.SendAsync(
            new(letter.Header("mq-topic")!, letter.Value) { Headers = letter.Headers });
        Assert.Equal("welcome", await sent.Task);
        await host.CancelAsync();
        await working;

        async Task Work(CancellationToken stopping)
        {
            await using var worker =
                client.CreateQueueConsumer("senders", ["emails"], new() { Concurrency = 16 });
            using var stop = stopping.Register(() => worker.CloseAsync(TimeSpan.FromSeconds(30)));
            await worker.HandleAsync(
                (job, cancel) => SendEmail(job.Record.Text, cancel), CancellationToken.None);
        }

        Task SendEmail(string? text, CancellationToken cancel) =>
            serverIsUp
                ? Task.Run(() => sent.SetResult(text), cancel)
                : throw new IOException("the mail server is down");
    }

    public static void TheReadmeShowsThisCode()
    {
        var source = Squeeze(File.ReadAllText("tests/PulseMQ.Tests/ShopTests.cs"));
        var blocks = File.ReadAllText("README.md").Split("```csharp")[1..];
        Assert.Equal([true, true], blocks.Select(b => source.Contains(Squeeze(b.Split("```")[0]))));

        static string Squeeze(string text) => string.Concat(text.Split());
    }
}
