using System.Diagnostics;
using System.Net;
using System.Net.Sockets;

namespace PulseMQ.Tests;

/// <summary>A small broker's process: PULSEMQ_BIN, or pulsemq on the path.</summary>
internal sealed class Broker : IDisposable
{
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(3);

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

    private readonly DirectoryInfo folder = Directory.CreateTempSubdirectory("pulsemq");
    private readonly string[] settings;
    private Process? process;

    private Broker(string[] settings)
    {
        this.settings = [.. Small, .. settings];
        AppDomain.CurrentDomain.ProcessExit += (_, _) => Kill();
    }

    public string Address { get; } = FreeAddress();

    public static async Task<Broker> Start(params string[] settings)
    {
        var broker = new Broker(settings);
        await broker.Restart();
        return broker;
    }

    /// <summary>Below the ports of connections: none takes it during a restart.</summary>
    public static string FreeAddress()
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, default);
        try
        {
            socket.Bind(new IPEndPoint(IPAddress.Loopback, Random.Shared.Next(10_000, 32_000)));
            return $"{socket.LocalEndPoint}";
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            return FreeAddress();
        }
    }

    public async Task Restart()
    {
        Kill();
        string[] arguments =
        [
            "--data-dir=" + folder.FullName,
            "--listen=" + Address,
            "--admin=127.0.0.1:0",
            .. settings.Select(setting => "--set=" + setting),
        ];
        var program = Environment.GetEnvironmentVariable("PULSEMQ_BIN") ?? "pulsemq";
        var start = new ProcessStartInfo(program, arguments) { RedirectStandardError = true };
        start.Environment.Remove("PULSEMQ_BIN");
        process = Process.Start(start)!;
        var line = "";
        while (!line.Contains("\"ready\""))
        {
            line = await process.StandardError.ReadLineAsync() ?? throw new IOException(line);
        }

        _ = process.StandardError.ReadToEndAsync();
    }

    public void Kill()
    {
        process?.Kill();
        process?.WaitForExit();
    }

    public void Dispose()
    {
        Kill();
        folder.Delete(recursive: true);
    }
}
