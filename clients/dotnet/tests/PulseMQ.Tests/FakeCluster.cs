using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;

namespace PulseMQ.Tests;

/// <summary>
/// Brokers whose responses come from the test. Their metadata says that one node leads all
/// eight partitions of every topic.
/// </summary>
internal sealed class FakeCluster : IDisposable
{
    public static readonly Guid TopicId = Guid.NewGuid();
    public static readonly Failure Ok = new() { Code = Code.None, Text = "" };
    public static readonly ProduceResponse Stored = Empty<ProduceResponse>();

    private readonly TcpListener[] listeners;
    private readonly ConcurrentDictionary<int, Channel<Request>> requests = new();
    private readonly ConcurrentDictionary<int, Action<Request>> handlers = new();

    public FakeCluster(int brokers = 2)
    {
        listeners = [.. Enumerable.Range(0, brokers).Select(_ => new TcpListener(IPAddress.Loopback, 0))];
        On<HelloRequest>(request => request.Respond(Hello(request.Node)));
        On<MetadataRequest>(request => request.Respond(Metadata(request)));
        On<PingRequest>(request => request.Respond(Empty<PingResponse>()));
        On<InitProducerRequest>(request => request.Respond(Empty<InitProducerResponse>()));
        for (var node = 1u; node <= listeners.Length; node++)
        {
            listeners[node - 1].Start();
            Loop.Forget(Serve(node));
        }
    }

    /// <summary>The leader of all partitions. Its epoch is also the metadata's.</summary>
    public (uint Node, int Epoch) Leader { get; set; } = (1, 1);

    /// <summary>The nodes that the metadata lists as silent.</summary>
    public uint[] Silent { get; set; } = [];

    /// <summary>Returns a structure whose fields are all zero or empty.</summary>
    public static T Empty<T>()
        where T : IStructure<T> => T.Read(new Reader(new byte[256]));

    public string Address(uint node) => $"{listeners[node - 1].LocalEndpoint}";

    /// <summary>Handles all later requests of a type, instead of queuing them for Next.</summary>
    public void On<T>(Action<Request> handler)
        where T : IMessage<T> => handlers[T.Command] = handler;

    public void OnPingResponse(Action handler) =>
        handlers[PingRequest.Command | Frame.AnswerBit] = _ => handler();

    public Task<Request> Next<T>()
        where T : IMessage<T> =>
        Queue(T.Command).Reader.ReadAsync().AsTask().WaitAsync(TimeSpan.FromSeconds(20));

    public void Dispose() => Array.ForEach(listeners, listener => listener.Dispose());

    public static HelloResponse Hello(uint node) => Empty<HelloResponse>() with
    {
        Magic = 0x504D5131,
        NodeId = node,
        WindowBytes = 1 << 20,
        WindowRequests = 1000,
        Limits = Empty<Limits>() with
        {
            BatchBytesMax = 1 << 20,
            BatchRecordsMax = 1000,
            ProducerBatchesInFlightMax = 5,
        },
    };

    /// <summary>Returns the response to a METADATA request. The only topic that is found by ID is "t".</summary>
    public MetadataResponse Metadata(Request received)
    {
        var (request, leader) = (received.Frame.As<MetadataRequest>(), Leader);
        return Empty<MetadataResponse>() with
        {
            MetadataEpoch = (ulong)leader.Epoch,
            Brokers = [.. Enumerable.Range(1, listeners.Length).Select(node => Broker((uint)node))],
            Topics = [.. request.Names.Concat(request.Ids.Take(1).Select(_ => "t")).Select(name => Topic(name, leader))],
            SilentNodes = Silent,
        };
    }

    private static MetadataTopic Topic(string name, (uint Node, int Epoch) leader)
    {
        var partition = new MetadataPartition
        {
            Leader = leader.Node,
            LeaderEpoch = leader.Epoch,
            Replicas = [1, 2],
        };
        MetadataPartition[] partitions = [.. Enumerable.Repeat(partition, 8)];
        return new() { Error = Ok, Name = name, TopicId = TopicId, Partitions = partitions };
    }

    private MetadataBroker Broker(uint node) => new()
    {
        NodeId = node,
        Host = "127.0.0.1",
        Port = (ushort)((IPEndPoint)listeners[node - 1].LocalEndpoint).Port,
    };

    private Channel<Request> Queue(int command) =>
        requests.GetOrAdd(command, _ => Channel.CreateUnbounded<Request>());

    /// <summary>Serves one connection until it closes, and starts a task for the next.</summary>
    private async Task Serve(uint node)
    {
        using var socket = await listeners[node - 1].AcceptTcpClientAsync();
        Loop.Forget(Serve(node));
        socket.NoDelay = true;
        var stream = socket.GetStream();
        while (true)
        {
            var request = new Request(node, stream, await Frame.Read(stream, () => { }));
            if (handlers.TryGetValue(request.Frame.Command, out var handler))
            {
                handler(request);
            }
            else
            {
                Queue(request.Frame.Command).Writer.TryWrite(request);
            }
        }
    }

    /// <summary>A request that a node has received.</summary>
    internal sealed record Request(uint Node, Stream Stream, Frame Frame)
    {
        private static readonly Lock Writing = new();

        public void Respond<T>(T response)
            where T : IMessage<T> => Send(T.Command | Frame.AnswerBit, response.Write);

        public void Ping() => Send(PingRequest.Command, Empty<PingRequest>().Write);

        public void Fail(Failure failure) => Send(Frame.Error, failure.Write);

        private void Send(int command, Action<Writer> message)
        {
            lock (Writing)
            {
                Frame.Of(command, Frame.Id, message).Write(Stream).AsTask().Wait();
            }
        }
    }
}
