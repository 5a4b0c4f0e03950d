using System.Net;
using System.Net.Sockets;

namespace PulseMQ.Network;

/// <summary>Describes failed connection attempts, starting with the cause.</summary>
internal static class DialErrors
{
    /// <summary>Describes a socket error, such as "connection refused at localhost:9090".</summary>
    public static MqException At(Address address, Exception cause)
    {
        var reason = cause switch
        {
            TimeoutException => "connection timed out",
            _ when IsRefused(cause) => "connection refused",
            _ when IsUnresolved(cause) => "unknown host",
            _ => cause.Message,
        };
        return MqException.Unreachable($"{reason} at {address}", cause);
    }

    /// <summary>
    /// Names the node in a socket error, and returns other errors unchanged. The unproven address
    /// is the one that the node advertises, or null if the client has reached the node before.
    /// </summary>
    public static MqException OfNode(
        uint node, MqException failure, Address? unproven, Address[] seeds)
    {
        if (failure.Kind != ErrorKind.Connection
            || failure.InnerException is not (SocketException or TimeoutException))
        {
            return failure;
        }

        var cause = failure.InnerException;
        var misadvertised = unproven is { } address
            && (IsUnresolved(cause) || (IsLoopback(address) && !seeds.Any(IsLoopback)));
        var state = IsRefused(cause) && !misadvertised ? "down" : "unreachable";
        var hint = misadvertised
            ? ": check network.advertised-host (or listeners.NAME.advertised-host) on that node"
            : "";
        return MqException.Unreachable($"node {node} is {state} ({failure.Message}){hint}", cause);
    }

    private static bool IsRefused(Exception cause) =>
        cause is SocketException { SocketErrorCode: SocketError.ConnectionRefused };

    private static bool IsUnresolved(Exception cause) => cause is SocketException
    {
        SocketErrorCode: SocketError.HostNotFound or SocketError.NoData or SocketError.TryAgain,
    };

    private static bool IsLoopback(Address address) =>
        address.Host == "localhost"
        || (IPAddress.TryParse(address.Host, out var ip) && IPAddress.IsLoopback(ip));
}
