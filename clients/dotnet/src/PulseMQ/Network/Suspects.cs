namespace PulseMQ.Network;

/// <summary>
/// Polls for the successors of a suspected broker, at the pace of the failure timeout. Silence is
/// counted in ticks, since a pause of this process is not the broker's fault.
/// </summary>
internal sealed class Suspects(ConnectionPool pool, Metadata metadata)
{
    // The interval between polls grows with the outage. A response may take the longest interval.
    private const int PollMinMs = 25;
    private const int PollMaxMs = 1000;

    private readonly Silence silence = metadata.Silence;
    private readonly Dictionary<uint, Task> polls = [];

    public async Task Watch()
    {
        while (!pool.Closed)
        {
            Tick();
            await Task.Delay(silence.TickMs);
        }
    }

    public void Tick()
    {
        silence.Count(pool.Open).ForEach(connection => Loop.Forget(connection.Ping()));
        foreach (var node in silence.Suspects(pool.Open))
        {
            if (polls.GetValueOrDefault(node) is not { IsCompleted: false })
            {
                Loop.Forget(polls[node] = PollAbout(node));
            }
        }
    }

    /// <summary>Polls until a broker leads nothing or is no longer suspected.</summary>
    private async Task PollAbout(uint node)
    {
        var began = Deadline.Now;
        while (!pool.Closed && silence.Suspects(pool.Open).Contains(node))
        {
            if (metadata.LedBy(node).Length > 0)
            {
                var poll = metadata.PollAbout(node);
                Loop.Forget(poll);
                await Task.WhenAny(poll, Task.Delay(PollMaxMs));
            }

            if (metadata.LedBy(node).Length == 0)
            {
                silence.Dismiss(node);
                LeaveIfDeposed(node);
                return;
            }

            await Task.Delay((int)Math.Clamp((Deadline.Now - began).TotalMilliseconds / 16, PollMinMs, PollMaxMs));
        }
    }

    /// <summary>Silence alone proves nothing after so short a time: the broker or the link may be slow.</summary>
    private void LeaveIfDeposed(uint node)
    {
        if (!silence.IsDeposed(node, pool.Open))
        {
            return;
        }

        foreach (var connection in pool.Open.FindAll(each => each.Hello.NodeId == node))
        {
            connection.Close(new TimeoutException("the broker stopped responding while other nodes still respond"));
        }
    }
}
