namespace PulseMQ.Network;

/// <summary>
/// Knows which brokers are suspected, in a cluster that reports its failure timeout. It watches each
/// broker as a whole, so that one PING serves all connections to it.
/// </summary>
internal sealed class Silence
{
    private const int TimeoutMinMs = 80;
    private const int TimeoutMaxMs = 1000;

    // A broker is pinged after half a timeout of silence, and suspected after a whole one.
    private const int TicksPerTimeout = 4;
    private const int PingTicks = 2;

    /// <summary>How long a broker stays suspected after a request has failed there.</summary>
    private static readonly TimeSpan SuspectFor = TimeSpan.FromSeconds(3);

    private readonly Dictionary<uint, Deadline> failedUntil = [];
    private readonly HashSet<uint> demoted = []; // the brokers that lost a partition while silent
    private Dictionary<uint, int> ticks = []; // by broker, the silence while something was waiting

    /// <summary>The failure timeout, or 0 if the cluster does not report one.</summary>
    public int TimeoutMs { get; private set; }

    public int TickMs => (TimeoutMs > 0 ? TimeoutMs : TimeoutMaxMs) / TicksPerTimeout;

    /// <summary>By suspect, the metadata version of its topics.</summary>
    public Dictionary<uint, ulong> PolledEpochs { get; } = [];

    public void Learn(uint timeoutMs) =>
        TimeoutMs = timeoutMs == 0 ? 0 : (int)Math.Clamp(timeoutMs, TimeoutMinMs, TimeoutMaxMs);

    /// <summary>Records that a broker has lost a partition to another one.</summary>
    public void Demote(uint node)
    {
        if (TimeoutMs > 0)
        {
            demoted.Add(node);
        }
    }

    /// <summary>Records that a leader is unreachable, or has stepped down without naming a successor.</summary>
    public void Suspect(uint node)
    {
        if (TimeoutMs > 0 && node != 0)
        {
            failedUntil[node] = Deadline.After(SuspectFor);
            PolledEpochs.Remove(node);
        }
    }

    /// <summary>Suspects a broker unless it accepts a connection within the failure timeout.</summary>
    public async Task SuspectIfSlow(uint node, Task dialing)
    {
        if (TimeoutMs > 0 && await Task.WhenAny(dialing, Task.Delay(TimeoutMs)) != dialing)
        {
            Suspect(node);
        }
    }

    /// <summary>Forgets the failures of a broker that no longer leads anything.</summary>
    public void Dismiss(uint node) => failedUntil.Remove(node);

    /// <summary>
    /// Counts one tick, and returns the connections to ping: of each silent broker, the quietest one
    /// that is waiting.
    /// </summary>
    public List<Connection> Count(List<Connection> open)
    {
        var heard = open.Where(c => c.TakeHeard()).Select(c => c.Hello.NodeId).ToHashSet();
        var waiting = open.Where(c => TimeoutMs > 0 && !c.IsIdle && !heard.Contains(c.Hello.NodeId))
            .OrderByDescending(c => c.SilentTicks)
            .DistinctBy(c => c.Hello.NodeId)
            .ToList();
        ticks = waiting.Select(c => c.Hello.NodeId).ToDictionary(node => node, node => ticks.GetValueOrDefault(node) + 1);
        demoted.IntersectWith(ticks.Keys);
        return waiting.FindAll(c => ticks[c.Hello.NodeId] == PingTicks);
    }

    public HashSet<uint> Suspects(List<Connection> open) =>
    [
        .. failedUntil.Keys.Where(node => !failedUntil[node].Passed),
        .. ticks.Keys.Where(node => IsSilent(node, open)),
    ];

    /// <summary>Returns whether a broker has lost a partition while silent, and is still silent.</summary>
    public bool IsDeposed(uint node, List<Connection> open) => demoted.Contains(node) && IsSilent(node, open);

    /// <summary>Returns whether a broker has been silent for the failure timeout, and still is.</summary>
    public bool IsSilent(uint node, List<Connection> open) =>
        ticks.GetValueOrDefault(node) >= TicksPerTimeout && !open.Exists(c => c.Hello.NodeId == node && c.WasHeard);
}
