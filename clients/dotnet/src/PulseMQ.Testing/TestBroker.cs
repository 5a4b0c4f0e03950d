using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;

namespace PulseMQ.Testing;

/// <summary>
/// A small broker for tests. It runs as a separate process, with a free loopback port and a
/// temporary data directory. The binary is <c>PULSEMQ_BIN</c> if that variable is set, then the
/// one in this package, and then <c>pulsemq</c> on the path.
/// </summary>
public sealed class TestBroker : IDisposable
{
    private const int NodesMax = 7;
    private const string AnyPort = "127.0.0.1:0";

    // A port looks free until its broker has bound it, and again while that broker is down.
    private static readonly ConcurrentDictionary<int, bool> UsedPorts = new();

    private readonly DirectoryInfo directory = Directory.CreateTempSubdirectory("pulsemq");
    private readonly BrokerProcess[] nodes;

    private TestBroker(int count, string admin, string[] settings)
    {
        nodes =
        [
            .. Memberships(count).Select((own, i) => new BrokerProcess(
                Path.Join(directory.FullName, $"{i}"), FreeAddress(), admin, [.. own, .. settings])),
        ];
        AppDomain.CurrentDomain.ProcessExit += DisposeAtExit;
    }

    /// <summary>
    /// Gets the broker's address as <c>host:port</c>. Several nodes are separated by commas.
    /// </summary>
    public string Address => string.Join(',', nodes.Select(node => node.Address));

    private AdminApi Api => new(nodes[0].AdminAddress);

    /// <summary>
    /// Starts a broker and waits until it is ready. Each setting is a <c>key=value</c> pair from
    /// docs/CONFIG.md.
    /// </summary>
    public static Task<TestBroker> StartAsync(params string[] settings) => StartAsync(1, settings);

    /// <summary>Starts 1 to 7 nodes, for an application that asks for several replicas.</summary>
    public static Task<TestBroker> StartAsync(int nodes, params string[] settings)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(nodes, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(nodes, NodesMax);
        return new TestBroker(nodes, AnyPort, settings).Start();
    }

    /// <summary>Creates topics with the broker's defaults.</summary>
    public Task CreateTopicsAsync(params string[] names) =>
        Task.Run(() => Task.WhenAll(names.Select(Api.CreateTopic)));

    /// <summary>
    /// Waits until a queue group has no job that is ready, running or being dead-lettered. Jobs
    /// that are delayed or waiting for a retry don't count. A consumer group is idle when it has
    /// no lag. It throws a <see cref="TimeoutException"/> after 30 seconds by default.
    /// </summary>
    public Task WaitUntilIdleAsync(string group, TimeSpan? timeout = null) =>
        Task.Run(() => Api.WaitUntilIdle(group, timeout ?? TimeSpan.FromSeconds(30)));

    /// <summary>
    /// Ends the backoff of a queue group's failed jobs, and returns their number. Call
    /// <see cref="WaitUntilIdleAsync"/> first, so that the broker knows about the failures.
    /// </summary>
    public Task<int> RetryNowAsync(string group) => Task.Run(() => Api.RetryNow(group));

    /// <summary>
    /// Reads a topic's messages, oldest first. This includes finished jobs and affects no group.
    /// </summary>
    public Task<IReadOnlyList<ConsumerRecord>> GetMessagesAsync(string topic) =>
        Task.Run(() => Api.Messages(topic));

    /// <summary>
    /// Kills the broker if it is running, then starts it with the same data and address.
    /// </summary>
    public Task RestartAsync()
    {
        Kill();
        return Task.WhenAll(nodes.Select(node => node.Start()));
    }

    /// <summary>Kills every node, like <c>kill -9</c>, and keeps the data.</summary>
    public void Kill() => Array.ForEach(nodes, node => node.Kill());

    /// <summary>Kills the broker and deletes its data. This also happens at process exit.</summary>
    public void Dispose()
    {
        AppDomain.CurrentDomain.ProcessExit -= DisposeAtExit;
        Kill();
        if (Directory.Exists(directory.FullName))
        {
            directory.Delete(recursive: true);
        }
    }

    /// <summary>Starts a broker whose admin port has the given address.</summary>
    internal static Task<TestBroker> StartWithAdmin(string admin, params string[] settings) =>
        new TestBroker(1, admin, settings).Start();

    /// <summary>Picks a port below the ephemeral range, so that a restart can reuse it.</summary>
    internal static string FreeAddress()
    {
        var port = Random.Shared.Next(10_000, 32_000);
        if (!UsedPorts.TryAdd(port, true))
        {
            return FreeAddress();
        }

        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, default);
        try
        {
            socket.Bind(new IPEndPoint(IPAddress.Loopback, port));
            return $"{socket.LocalEndPoint}";
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            return FreeAddress();
        }
    }

    /// <summary>Returns each node's cluster settings.</summary>
    private static IEnumerable<string[]> Memberships(int count)
    {
        if (count == 1)
        {
            return [[]];
        }

        string[] seeds = [.. Enumerable.Range(0, count).Select(_ => FreeAddress())];
        return seeds.Select((own, i) => new[]
        {
            $"broker.node-id={i + 1}",
            $"cluster.listen={own}",
            $"cluster.seeds={string.Join(',', seeds)}",
            $"replication.factor={Math.Min(3, count)}",
        });
    }

    private async Task<TestBroker> Start()
    {
        try
        {
            await RestartAsync().ConfigureAwait(false);
            if (nodes.Length >= 3)
            {
                await Api.WaitForVoters(BrokerProcess.StartTimeout).ConfigureAwait(false);
            }

            return this;
        }
        catch (Exception)
        {
            Dispose();
            throw;
        }
    }

    private void DisposeAtExit(object? sender, EventArgs e) => Dispose();
}
