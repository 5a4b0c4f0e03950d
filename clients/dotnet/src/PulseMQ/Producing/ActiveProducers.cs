namespace PulseMQ.Producing;

/// <summary>
/// A client's producers that have unfinished sends. They share one timer and one exit hook. The
/// client has no reference to an idle producer, so an abandoned one is garbage collected.
/// </summary>
internal sealed class ActiveProducers(Cluster cluster)
{
    private const int TickMs = 100;

    private HashSet<SendBuffer> buffers = [];
    private bool hooked;

    public bool Closed { get; private set; }

    public FailedSends Failed { get; } = new(cluster.Loop.Gate);

    /// <summary>Prepares for a new producer. It throws if the client is closed.</summary>
    public void Open(ProducerOptions options)
    {
        lock (cluster.Loop.Gate)
        {
            cluster.Register(this, Close, options.DeliveryTimeout);
            if (!hooked)
            {
                hooked = true;
                AppDomain.CurrentDomain.ProcessExit += FlushAtExit;
            }
        }
    }

    public void Add(SendBuffer buffer)
    {
        if (buffers.Add(buffer) && buffers.Count == 1)
        {
            cluster.Loop.Start(Expire);
        }
    }

    private async Task Expire()
    {
        while (buffers.Count > 0)
        {
            await Task.Delay(TickMs);
            buffers.ToList().ForEach(buffer => buffer.Expire());
            buffers = [.. buffers.Where(buffer => !buffer.IsIdle)];
        }
    }

    public async Task Close(Deadline deadline)
    {
        Closed = true;
        await Task.WhenAll(buffers.ToList().Select(buffer => buffer.Close(deadline)));
        AppDomain.CurrentDomain.ProcessExit -= FlushAtExit;
    }

    /// <summary>Flushes the producers that were never closed, and reports lost messages.</summary>
    private void FlushAtExit(object? sender, EventArgs e)
    {
        List<SendBuffer> open;
        long failedBefore;
        lock (cluster.Loop.Gate)
        {
            open = [.. buffers];
            failedBefore = open.Sum(buffer => buffer.Failures);
        }

        Task.WhenAll(open.Select(each => cluster.Loop.Run(each.Flush))).Wait(Deadline.ExitTimeout);
        var lost = open.Sum(buffer => buffer.Failures + buffer.Count) - failedBefore;
        if (lost > 0)
        {
            // The application's logger may be disposed already.
            Console.Error.WriteLine(
                "pulsemq: the process is exiting, and messages may not have been stored "
                + $"(count: {lost}); dispose the client before exiting");
        }
    }
}
