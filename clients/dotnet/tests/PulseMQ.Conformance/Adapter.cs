using System.Collections.Concurrent;
using System.Text.Json;

namespace PulseMQ.Conformance;

/// <summary>Carries a request out. A task of a string has fields for the answer.</summary>
internal delegate Task Verbs(Request request);

/// <summary>
/// Turns the lines of clients/conformance/README.md into calls of the public API.
/// </summary>
internal static class Adapter
{
    private static readonly ConcurrentDictionary<string, MqClient> Clients = [];
    private static readonly ConcurrentDictionary<string, Verbs> Objects = [];

    public static string Name(Exception error) => error switch
    {
        NotSupportedException => "UNSUPPORTED",
        MqException { Kind: ErrorKind.Closed } => "CLOSED",
        MqException { Kind: ErrorKind.Unfinished } => "UNFINISHED",
        MqException { Kind: ErrorKind.Callback } => "OTHER",
        MqException { Kind: ErrorKind.BufferFull } => "BUFFER_FULL",
        SendException { Kind: ErrorKind.Timeout } => "DELIVERY_TIMEOUT",
        MqException { Kind: ErrorKind.Refused } e =>
            JsonNamingPolicy.SnakeCaseUpper.ConvertName($"{e.Code}"),
        MqException => "UNREACHABLE",
        _ => "OTHER",
    };

    private static async Task Main(string[] args)
    {
        if (args is [var brokers, var topic, var count, var size, .. var rest])
        {
            var (messages, bytes) = (int.Parse(count, null), int.Parse(size, null));
            await (rest switch
            {
                ["relay"] => Relay.Run(brokers, topic, bytes),
                [var mode] => WideSpeed.Run(brokers, topic, messages, bytes, mode),
                _ => Speed.Run(brokers, topic, messages, bytes),
            });
            return;
        }

        while (Console.ReadLine() is { } line)
        {
            var request = new Request(line.Split(' '));
            _ = Task.Run(async () => Console.WriteLine(request.Id + await Answer(request)));
        }
    }

    private static async Task<string> Answer(Request request)
    {
        try
        {
            if (await Make(request) is { } made)
            {
                Objects[request.Target] = made;
                return "";
            }

            var done = Objects[request.Target](request);
            await done;
            return done is Task<string> fields ? " " + await fields : "";
        }
        catch (Exception e)
        {
            var flags = $"retriable={(e as MqException)?.Retriable == true}"
                + $" maybe_settled={e is MaybeSettledException}"
                + (e is PartitionException one ? $" stopped={one.Stopped}" : "");
            var text = e.Message.ReplaceLineEndings(" ");
            return $" error={Name(e)} {flags.ToLowerInvariant()} text={text}";
        }
    }

    private static async Task<Verbs?> Make(Request request) => request.Verb switch
    {
        "connect" =>
            new ClientVerbs(Clients[request.Target] = await ClientVerbs.Connect(request)).Perform,
        "producer" => new ProducerVerbs(Clients[request["client"]!], request).Perform,
        "consumer" => await ConsumerVerbs.Consumer(Clients[request["client"]!], request),
        "group" => ConsumerVerbs.Group(Clients[request["client"]!], request),
        "queue" => ConsumerVerbs.Queue(Clients[request["client"]!], request),
        "transaction" => new TransactionVerbs(Clients[request["client"]!], request).Perform,
        _ => null,
    };
}
