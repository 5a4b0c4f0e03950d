using System.Net;

namespace PulseMQ.Network;

/// <summary>Keeps a bearer token from crossing a network unencrypted.</summary>
internal static class PlaintextTokens
{
    /// <summary>Returns why the client must not connect to an address, or null if it may.</summary>
    public static string? Objection(ClientOptions options, Address address) =>
        options is { Credentials.Provider: not null, Tls: null, AllowPlaintextToken: false }
            && !IsLoopback(address.Host)
            ? $"refusing to send a token unencrypted to {address}: use mqs://, or set AllowPlaintextToken"
            : null;

    private static bool IsLoopback(string host) =>
        IPAddress.TryParse(host, out var ip)
            ? IPAddress.IsLoopback(ip)
            : host.Equals("localhost", StringComparison.OrdinalIgnoreCase);
}
