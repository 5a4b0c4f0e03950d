using System.ComponentModel;
using System.Diagnostics;
using System.Text;
using System.Text.Json.Nodes;

namespace PulseMQ.Testing;

/// <summary>One node of a test broker. It keeps its address and data across restarts.</summary>
internal sealed class BrokerProcess(
    string directory, string address, string admin, string[] settings)
{
    public static readonly TimeSpan StartTimeout = TimeSpan.FromMinutes(2);

    private static readonly string[] Small =
    [
        "broker.shards=1",
        "broker.reactors=1",
        "broker.pin-threads=false",
        "memory.limit=256MiB",
        "storage.journal-size=16MiB",
        "storage.journal-file-size=4MiB",
        "kafka.port=off",
        "topics.queue-backoff=0s",
    ];

    private Process? process;

    public string Address => address;

    public string AdminAddress { get; private set; } = "";

    public async Task Start()
    {
        process = Launch();
        var (output, log) = (process.StandardError, new StringBuilder());
        using var timeout = new CancellationTokenSource(StartTimeout);
        using (timeout.Token.Register(Kill))
        {
            while (await output.ReadLineAsync().ConfigureAwait(false) is { } line)
            {
                if (line.Contains("\"ready\"", StringComparison.Ordinal))
                {
                    AdminAddress = (string?)JsonNode.Parse(line)?["admin"] ?? admin;

                    // The broker would block on a full pipe.
                    _ = output.BaseStream.CopyToAsync(Stream.Null);
                    return;
                }

                log.AppendLine(line);
            }
        }

        throw new InvalidOperationException($"The broker did not start:\n{log}");
    }

    public void Kill()
    {
        process?.Kill();
        process?.WaitForExit();
    }

    private Process Launch()
    {
        string[] arguments =
        [
            "--data-dir=" + directory,
            "--listen=" + address,
            "--admin=" + admin,
            .. Small.Concat(settings).Select(setting => "--set=" + setting),
        ];
        var program = BrokerBinary.Find(
            Environment.GetEnvironmentVariable("PULSEMQ_BIN"), AppContext.BaseDirectory);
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
                $"Cannot run {program}: set PULSEMQ_BIN to the path of the pulsemq binary. Release "
                + "packages include one for Linux and macOS, on x64 and arm64. On Windows, use WSL.",
                e);
        }
    }
}
