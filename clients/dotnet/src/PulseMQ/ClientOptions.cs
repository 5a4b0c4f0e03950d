using System.Diagnostics;
using System.Net.Security;
using System.Text;

namespace PulseMQ;

/// <summary>The settings of a client.</summary>
public sealed record ClientOptions
{
    /// <summary>What the broker's logs and its lists of members call this client.</summary>
    public string Name { get; init; } = "pulsemq-dotnet";

    /// <summary>The limit of one attempt to connect, with TLS and login.</summary>
    public TimeSpan ConnectTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>How long an answer may take.</summary>
    public TimeSpan RequestTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The silence after which a broker is pinged; three of them end it.</summary>
    public TimeSpan Keepalive { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>Turns TLS on, whatever the scheme of the address.</summary>
    public TlsOptions? Tls { get; init; }

    /// <summary>What to log in with.</summary>
    public Credentials? Credentials { get; init; }

    /// <summary>Sees each record before it is buffered, and returns the one to send.</summary>
    public Func<ProducerRecord, ProducerRecord>? OnSend { get; init; }

    /// <summary>Sees each record before the application does.</summary>
    public Action<ConsumerRecord>? OnReceive { get; init; }

    /// <summary>Hears of failures that the client gets over by itself: a line for a log.</summary>
    public Action<string, Exception?> OnWarning { get; init; } = (text, cause) =>
        Trace.TraceWarning("{0} {1}", text, cause?.Message);

    internal void Validate()
    {
        Require.Within(Encoding.UTF8.GetByteCount(Name), 0, 255, "Name.Length");
        Require.Positive(ConnectTimeout, nameof(ConnectTimeout));
        Require.Positive(RequestTimeout, nameof(RequestTimeout));
        Require.Positive(Keepalive, nameof(Keepalive));
    }
}

/// <summary>TLS. The files are PEM, and are read anew for each connection.</summary>
public sealed record TlsOptions
{
    /// <summary>The authorities to trust, in place of the system's.</summary>
    public string? CaFile { get; init; }

    /// <summary>A client certificate, which is a login.</summary>
    public string? CertificateFile { get; init; }

    /// <summary>The key of that certificate.</summary>
    public string? KeyFile { get; init; }

    /// <summary>Has the last word on the settings of each handshake.</summary>
    public Action<SslClientAuthenticationOptions>? Configure { get; init; }
}

/// <summary>What a client logs in with.</summary>
public sealed class Credentials
{
    private Credentials()
    {
    }

    internal (string Name, string Secret)? Scram { get; private init; }

    internal Func<CancellationToken, Task<string>>? Provider { get; private init; }

    /// <summary>A user of the broker, by SCRAM-SHA-256: the secret is never sent.</summary>
    public static Credentials User(string name, string secret) => new() { Scram = (name, secret) };

    /// <summary>A token of an OIDC issuer, asked for at each login and before it expires.</summary>
    public static Credentials Token(Func<CancellationToken, Task<string>> provider) =>
        new() { Provider = provider };
}
