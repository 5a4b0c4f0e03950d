using System.Net.Sockets;

namespace PulseMQ.Network;

/// <summary>Describes failed connection attempts, starting with the cause.</summary>
internal static class DialErrors
{
    public const string CheckSettings =
        "; check its network.advertised-host and network.advertised-port (or listeners.NAME.*)";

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

    /// <summary>Names the node in a socket error, and returns other errors unchanged.</summary>
    public static MqException OfNode(uint node, MqException failure, bool reachedBefore)
    {
        if (failure.Kind != ErrorKind.Connection
            || failure.InnerException is not (SocketException or TimeoutException))
        {
            return failure;
        }

        var cause = failure.InnerException;
        var state = IsRefused(cause) || !reachedBefore ? "down" : "unreachable";
        var hint = reachedBefore ? "" : " or advertises the wrong address" + CheckSettings;
        return MqException.Unreachable($"node {node} is {state} ({failure.Message}){hint}", cause);
    }

    private static bool IsRefused(Exception cause) =>
        cause is SocketException { SocketErrorCode: SocketError.ConnectionRefused };

    private static bool IsUnresolved(Exception cause) => cause is SocketException
    {
        SocketErrorCode: SocketError.HostNotFound or SocketError.NoData or SocketError.TryAgain,
    };
}
