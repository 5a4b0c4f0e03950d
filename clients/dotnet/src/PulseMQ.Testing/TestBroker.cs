using System.Collections.Concurrent;
using System.ComponentModel;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace PulseMQ.Testing;

/// <summary>
/// A small broker for tests. It runs as a separate process, with a free loopback port and a
/// temporary data directory. The binary is <c>PULSEMQ_BIN</c> if that variable is set, or else
/// <c>pulsemq</c> on the path.
/// </summary>
public sealed class TestBroker : IDisposable
{
    private static readonly TimeSpan StartTimeout = TimeSpan.FromMinutes(2);

    private static readonly string[] Small =
    [
        "broker.shards=1",
        "broker.reactors=1",
        "broker.pin-threads=false",
        "memory.limit=256MiB",
        "storage.journal-size=16MiB",
        "storage.journal-file-size=4MiB",
        "kafka.port=off",
    ];

    // A port looks free until its broker has bound it, and again while that broker is down.
    private static readonly ConcurrentDictionary<int, bool> UsedPorts = new();

    private readonly DirectoryInfo directory = Directory.CreateTempSubdirectory("pulsemq");
    private readonly string[] settings;
    private readonly string admin;
    private Process? process;

    private TestBroker(string admin, string[] settings)
    {
        this.admin = admin;
        this.settings = [.. Small, .. settings];
        AppDomain.CurrentDomain.ProcessExit += DisposeAtExit;
    }

    /// <summary>Gets the broker's address as <c>host:port</c>.</summary>
    public string Address { get; } = FreeAddress();

    /// <summary>
    /// Starts a broker and waits until it is ready. Each setting is a <c>key=value</c> pair from
    /// docs/CONFIG.md.
    /// </summary>
    public static Task<TestBroker> StartAsync(params string[] settings) =>
        StartWithAdmin("127.0.0.1:0", settings);

    /// <summary>Starts a broker whose admin port has the given address.</summary>
    internal static async Task<TestBroker> StartWithAdmin(string admin, params string[] settings)
    {
        var broker = new TestBroker(admin, settings);
        try
        {
            await broker.RestartAsync().ConfigureAwait(false);
            return broker;
        }
        catch (Exception)
        {
            broker.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Kills the broker if it is running, then starts it with the same data and address.
    /// </summary>
    public async Task RestartAsync()
    {
        Kill();
        process = Launch();
        var (output, log) = (process.StandardError, new StringBuilder());
        using var timeout = new CancellationTokenSource(StartTimeout);
        using (timeout.Token.Register(Kill))
        {
            while (await output.ReadLineAsync().ConfigureAwait(false) is { } line)
            {
                if (line.Contains("\"ready\"", StringComparison.Ordinal))
                {
                    // The broker would block on a full pipe.
                    _ = output.BaseStream.CopyToAsync(Stream.Null);
                    return;
                }

                log.AppendLine(line);
            }
        }

        throw new InvalidOperationException($"The broker did not start:\n{log}");
    }

    /// <summary>Kills the process, like <c>kill -9</c>, and keeps its data.</summary>
    public void Kill()
    {
        process?.Kill();
        process?.WaitForExit();
    }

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

    private void DisposeAtExit(object? sender, EventArgs e) => Dispose();

    private Process Launch()
    {
        string[] arguments =
        [
            "--data-dir=" + directory.FullName,
            "--listen=" + Address,
            "--admin=" + admin,
            .. settings.Select(setting => "--set=" + setting),
        ];
        var program = Environment.GetEnvironmentVariable("PULSEMQ_BIN") ?? "pulsemq";
        var start = new ProcessStartInfo(program, arguments) { RedirectStandardError = true };

        // The broker would read these variables as settings.
        start.Environment.Keys.Where(name => name.StartsWith("PULSEMQ_", StringComparison.Ordinal))
            .ToList()
            .ForEach(name => start.Environment.Remove(name));
        try
        {
            return Process.Start(start)!;
        }
        catch (Win32Exception e)
        {
            throw new InvalidOperationException(
                $"Cannot run {program}: set PULSEMQ_BIN to the path of the pulsemq binary.", e);
        }
    }
}
