using System.Diagnostics;
using System.Net.Security;
using System.Text;

namespace PulseMQ;

/// <summary>The settings of an <see cref="MqClient"/>.</summary>
public sealed record ClientOptions
{
    /// <summary>Gets the client name that appears in broker logs and group listings.</summary>
    public string Name { get; init; } = "pulsemq-dotnet";

    /// <summary>
    /// Gets the timeout for one connection attempt, including TLS and authentication. The default
    /// is 5 seconds.
    /// </summary>
    public TimeSpan ConnectTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Gets how long to wait for a response. The timeout restarts while a slow upload or download is
    /// making progress. The default is 30 seconds.
    /// </summary>
    public TimeSpan RequestTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Gets how long a connection can be idle before the client pings the broker. The connection is
    /// closed after three such intervals without a response. The default is 3 seconds, or less if
    /// a delivery or session timeout is short. A value that you set is never shortened.
    /// </summary>
    public TimeSpan Keepalive
    {
        get => FixedKeepalive ?? TimeSpan.FromSeconds(3);
        init => FixedKeepalive = value;
    }

    /// <summary>
    /// Gets the TLS settings. Setting them enables TLS, even for an <c>mq://</c> address.
    /// </summary>
    public TlsOptions? Tls { get; init; }

    /// <summary>Gets the credentials to authenticate with.</summary>
    public Credentials? Credentials { get; init; }

    /// <summary>
    /// Gets whether a bearer token may be sent without TLS to hosts other than loopback. Set it only
    /// if something else encrypts the traffic, such as a service mesh.
    /// </summary>
    public bool AllowPlaintextToken { get; init; }

    /// <summary>
    /// Gets a hook that intercepts each message before it is buffered, and returns the message to
    /// send.
    /// </summary>
    public Func<ProducerRecord, ProducerRecord>? OnSend { get; init; }

    /// <summary>
    /// Gets a hook that observes each message before the application receives it. If it throws,
    /// the exception is reported as a warning and the message is still delivered.
    /// </summary>
    public Action<ConsumerRecord>? OnReceive { get; init; }

    /// <summary>
    /// Gets the callback that logs failed sends and the errors from which the client recovers
    /// automatically. The default writes to standard error and to <see cref="Trace"/>.
    /// </summary>
    public Action<string, Exception?> OnWarning { get; init; } = (text, cause) =>
    {
        var line = cause is null ? text : $"{cause.Message}; {text}";
        Trace.TraceWarning(line);
        Console.Error.WriteLine($"pulsemq: {line}");
    };

    /// <summary>Gets the serializer for objects. The default writes JSON.</summary>
    public ISerializer Serializer { get; init; } = new JsonMessageSerializer();

    /// <summary>How long a wrong password is a temporary error. Only tests set it.</summary>
    internal TimeSpan PasswordPatience { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The keepalive that the application has set, if any.</summary>
    internal TimeSpan? FixedKeepalive { get; init; }

    internal void Validate()
    {
        Require.Within(Encoding.UTF8.GetByteCount(Name), 0, 255, "Name.Length");
        Require.Positive(ConnectTimeout, nameof(ConnectTimeout));
        Require.Positive(RequestTimeout, nameof(RequestTimeout));
        Require.Positive(Keepalive, nameof(Keepalive));
    }
}

/// <summary>
/// The TLS settings. The files are in PEM format and are reread for each new connection.
/// </summary>
public sealed record TlsOptions
{
    /// <summary>Gets the file of CA certificates to trust instead of the system's.</summary>
    public string? CaFile { get; init; }

    /// <summary>Gets the client certificate file, which also authenticates the client.</summary>
    public string? CertificateFile { get; init; }

    /// <summary>Gets the private key file for the client certificate.</summary>
    public string? KeyFile { get; init; }

    /// <summary>Gets a callback that can override the options of each TLS handshake.</summary>
    public Action<SslClientAuthenticationOptions>? Configure { get; init; }
}

/// <summary>
/// The credentials that a client authenticates with. Client certificates are set through TLS
/// instead.
/// </summary>
public sealed class Credentials
{
    private Credentials()
    {
    }

    internal (string Name, string Secret)? Scram { get; private init; }

    internal Func<CancellationToken, Task<string>>? Provider { get; private init; }

    /// <summary>
    /// Returns credentials for SCRAM-SHA-256 authentication. The password is never sent to the
    /// broker.
    /// </summary>
    public static Credentials User(string name, string secret) => new() { Scram = (name, secret) };

    /// <summary>
    /// Returns credentials for an OIDC bearer token. The client calls the provider for each new
    /// connection, and again before a token expires.
    /// </summary>
    public static Credentials Token(Func<CancellationToken, Task<string>> provider) =>
        new() { Provider = provider };
}
