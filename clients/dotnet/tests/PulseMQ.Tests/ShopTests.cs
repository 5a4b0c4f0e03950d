namespace PulseMQ.Tests;

/// <summary>The examples of the README: orders, a billing group, and mails with retries.</summary>
internal static class ShopTests
{
    public static async Task OrdersAreBilled()
    {
        using var broker = await Broker.Start();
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

    public static async Task MailsAreRetriedAndReplayed()
    {
        using var broker = await Broker.Start();
        await using var client = await MqClient.ConnectAsync(broker.Address);
        var (serverIsUp, sent) = (false, new TaskCompletionSource<string?>());

        await client.Admin.CreateTopicAsync(new("mails.dead"));
        await client.Admin.CreateTopicAsync(
            new("mails") { Settings = { ["dead.letter.topic"] = "mails.dead" } });

        var senders = client.CreateQueueConsumer("senders", ["mails"], new() { Concurrency = 16 });
        var working = senders.HandleAsync((mail, cancel) => SendMail(mail.Record.Text, cancel));

        var producer = client.CreateProducer();
        await producer.SendAsync("mails", "welcome");
        var letter = await client.CreateGroupConsumer("replay", ["mails.dead"]).FirstAsync();
        Assert.Equal("5", letter.Header("mq-attempts"));
        serverIsUp = true;
        await producer.SendAsync(
            new(letter.Header("mq-topic")!, letter.Value) { Headers = letter.Headers });
        Assert.Equal("welcome", await sent.Task);
        await senders.DisposeAsync();
        await working;

        Task SendMail(string? text, CancellationToken cancel) =>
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
