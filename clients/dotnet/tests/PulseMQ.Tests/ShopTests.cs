using System.Diagnostics;

namespace PulseMQ.Tests;

/// <summary>The examples of the README: orders, a billing group, and emails with retries.</summary>
internal static class ShopTests
{
    public static async Task OrdersAreBilled()
    {
        using var broker = await TestBroker.StartAsync();
        using var host = new CancellationTokenSource();
        var (address, stopping) = (broker.Address, host.Token);

        await using var client = await MqClient.ConnectAsync(address);
        await client.Admin.CreateTopicAsync(new("orders", Partitions: 4));
        var producer = client.CreateProducer();
        await producer.SendAsync("orders", "2 books", key: "customer-7");

        var rows = 0;
        var running = Task.WhenAll(Bill(), Archive(), Audit());
        await Assert.Eventually(() => rows == 1, "expected the order to be archived");
        while ((await client.Admin.GetGroupOffsetsAsync("billing")).All(each => each.Committed < 1))
        {
            await Task.Delay(20);
        }

        await host.CancelAsync();
        await running;
        Assert.Equal(1, (await client.Admin.GetGroupOffsetsAsync("archive")).Single().Committed);

        async Task Bill()
        {
            await using var billing = client.CreateGroupConsumer("billing", ["orders"], new() { Concurrency = 4 });
            using var stop = stopping.Register(() => billing.CloseAsync(TimeSpan.FromSeconds(25)));
            await billing.HandleAsync(
                (order, cancel) => Console.Out.WriteLineAsync($"{order.KeyText} ordered {order.Text}"));
        }

        async Task Archive()
        {
            await using var archive = client.CreateGroupConsumer("archive", ["orders"]);
            using var stop = stopping.Register(() => archive.CloseAsync(TimeSpan.FromSeconds(25)));
            await archive.HandleBatchesAsync(100, (orders, cancel) => InsertRows(orders, cancel));
        }

        async Task Audit()
        {
            await using var audit = client.CreateGroupConsumer("audit", ["orders"]);
            using var stop = stopping.Register(() => audit.CloseAsync(TimeSpan.FromSeconds(25)));
            await foreach (var order in audit)
            {
                Console.WriteLine($"Audited {order.Text}");
                audit.Ack(order);
            }
        }

        Task InsertRows(IReadOnlyList<ConsumerRecord> orders, CancellationToken cancel) =>
            Task.Run(() => rows += orders.Count, cancel);
    }

    public static async Task EmailsAreRetriedAndReplayed()
    {
        using var broker = await TestBroker.StartAsync();
        await using var shop = await MqClient.ConnectAsync(broker.Address);
        var (serverIsUp, sent) = (false, new TaskCompletionSource<string?>());

        await shop.Admin.CreateQueueAsync(
            new("emails") { Settings = { ["queue.backoff.ms"] = "1" } });

        using var host = new CancellationTokenSource();
        var working = Work(broker.Address, host.Token);

        var letter = await shop.CreateGroupConsumer("replay", ["emails.dead"]).FirstAsync();
        Assert.Equal("10", letter.Header("mq-attempts"));
        serverIsUp = true;
        await shop.CreateProducer().SendAsync(
            new(letter.Header("mq-topic")!, letter.Value) { Headers = letter.Headers });
        Assert.Equal("anna", await sent.Task);
        await host.CancelAsync();
        await working;

        async Task Work(string address, CancellationToken stopping)
        {
            await using var client = new MqClient(address);
            await client.Admin.CreateQueueAsync(new("emails"), cancel: stopping);
            var emails = client.CreateProducer<Email>("emails");
            await emails.SendAsync(new("anna"), cancel: stopping);

            await using var worker =
                client.CreateQueueConsumer("emails", ["emails"], new() { Concurrency = 16 });
            using var stop = stopping.Register(() => worker.CloseAsync(TimeSpan.FromSeconds(25)));
            await worker.HandleAsync<Email>(
                (email, job, cancel) => SendEmail(email, cancel), CancellationToken.None);
        }

        Task SendEmail(Email email, CancellationToken cancel) =>
            serverIsUp
                ? Task.Run(() => sent.SetResult(email.To), cancel)
                : throw new IOException("the mail server is down");
    }

    public static async Task EachJobGetsOneInvoice()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateQueueAsync(new("orders", 1));
        await client.Admin.CreateTopicAsync(new("invoices", 1));
        await client.CreateProducer().SendAsync("orders", "2 books");
        var worker = client.CreateQueueConsumer("orders", ["orders"]);
        var working = Work();

        var invoices =
            await client.CreateGroupConsumer("mail", ["invoices"]).PollAsync(9, Assert.Patience);
        Assert.Equal(["invoice for 2 books"], invoices.Select(invoice => invoice.Text));
        await worker.DisposeAsync();
        await working;

        async Task Work()
        {
            await worker.HandleAsync((job, cancel) => client.TransactAsync(async tx =>
            {
                tx.Ack(job);
                await tx.SendAsync("invoices", $"invoice for {job.Record.Text}");
            }, cancel: cancel));
        }
    }

    public static async Task FailedJobsAreRetriedInATest()
    {
        using var broker = await TestBroker.StartAsync();
        await using var client = new MqClient(broker.Address);
        await client.Admin.CreateQueueAsync(
            new("emails") { Settings = { ["queue.backoff.ms"] = "5m" } });

        List<string> sent = [];
        await using var worker = client.CreateQueueConsumer("emails", ["emails"]);
        _ = worker.HandleAsync<Email>((email, job, cancel) =>
        {
            sent.Add(job.Attempt > 1 ? email.To : throw new IOException("the server is down"));
            return Task.CompletedTask;
        });

        var emails = client.CreateProducer<Email>("emails");
        await emails.SendAsync(new("anna"));
        await broker.WaitUntilIdleAsync("emails");
        Trace.Assert(sent is []);

        Trace.Assert(await broker.RetryNowAsync("emails") == 1);
        await broker.WaitUntilIdleAsync("emails");
        Trace.Assert(sent is ["anna"]);
    }

    public static void TheReadmeShowsThisCode()
    {
        var source = Squeeze(
            File.ReadAllText("tests/PulseMQ.Tests/ShopTests.cs")
            + File.ReadAllText("tests/PulseMQ.Tests/HostingTests.cs"));
        var blocks = File.ReadAllText("README.md").Split("```csharp")[1..];
        Assert.Equal(7, blocks.Length);

        // A complete program's directives, statements and types are in different places here.
        var parts = blocks.SelectMany(block => block.Split("```")[0].Split("\n\n"))
            .Where(part => !part.Contains("using PulseMQ;"));
        Assert.Equal([], parts.Where(part => !source.Contains(Squeeze(part))));

        static string Squeeze(string text) => string.Concat(text.Split());
    }

    private sealed record Email(string To);
}
