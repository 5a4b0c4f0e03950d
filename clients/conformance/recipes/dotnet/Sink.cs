using System.Globalization;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Text;

/// <summary>The programs' settings, and their stand-in for a database. The runner controls both.</summary>
static class Sink
{
    static PosixSignalRegistration? sigterm; // the handler lasts as long as this reference

    public static string Brokers => Setting("APP_BROKERS");

    public static ClientOptions Client =>
        new() { Credentials = Credentials.User(Setting("APP_USER"), Setting("APP_PASSWORD")) };

    /// <summary>Adds the runner's timeouts to a group's options.</summary>
    public static GroupOptions Group(GroupOptions? options = null) => (options ?? new()) with
    {
        SessionTimeout = Duration("APP_SESSION_MS"),
        RebalanceTimeout = Duration("APP_REBALANCE_MS"),
        PollInterval = Duration("APP_HANDLER_MS"),
    };

    /// <summary>Adds the runner's timeouts to a worker's options.</summary>
    public static QueueOptions Queue(QueueOptions? options = null) =>
        (options ?? new()) with { HandleTimeout = Duration("APP_HANDLER_MS") };

    /// <summary>Returns a token that SIGTERM cancels.</summary>
    public static CancellationToken Stopping()
    {
        var stopping = new CancellationTokenSource();
        sigterm = PosixSignalRegistration.Create(PosixSignal.SIGTERM, signal =>
        {
            signal.Cancel = true;
            stopping.Cancel();
        });
        return stopping.Token;
    }

    /// <summary>Does the work on the messages with these values.</summary>
    public static Task WorkAsync(object? values, CancellationToken cancel = default) =>
        CallAsync($"work {values}\n", cancel);

    /// <summary>Reports that a commit of the messages with these values has succeeded.</summary>
    public static Task CommittedAsync(object? values) => CallAsync($"committed {values}\n", default);

    static string Setting(string name) => Environment.GetEnvironmentVariable(name)!;

    static int Number(string name) => int.Parse(Setting(name), CultureInfo.InvariantCulture);

    static TimeSpan Duration(string name) => TimeSpan.FromMilliseconds(Number(name));

    static async Task CallAsync(string request, CancellationToken cancel)
    {
        using var connection = new TcpClient();
        await connection.ConnectAsync("127.0.0.1", Number("APP_SINK_PORT"), cancel);
        await connection.GetStream().WriteAsync(Encoding.UTF8.GetBytes(request), cancel);
        using var replies = new StreamReader(connection.GetStream());
        if (await replies.ReadLineAsync(cancel) != "ok")
        {
            throw new IOException("the sink failed");
        }
    }
}
