using System.Net.Security;
using System.Runtime.CompilerServices;
using System.Threading.Channels;

namespace PulseMQ.Network;

/// <summary>One socket to a broker. Reading and writing run beside the loop.</summary>
internal sealed class Connection
{
    private const int BufferBytes = 64 << 10;
    private const int KeepalivesMax = 3;

    // How much traffic a request may wait behind. Without a limit, a request that the broker has
    // lost would never time out on a busy connection.
    private const long AheadBytesMax = 64 << 20;

    // Refusals that are about the connection, whichever request they answer.
    private static readonly Code[] Fatal =
    [
        Code.FrameTooLarge,
        Code.HandshakeRequired,
        Code.WindowExceeded,
        Code.TooManyConnections,
        Code.ConnectionIdle,
        Code.SlowConsumer,
        Code.LoginEnded,
    ];

    private readonly Loop loop;
    private readonly Stream stream;
    private readonly TimeSpan requestTimeout;
    private readonly Channel<Frame> outgoing =
        Channel.CreateUnbounded<Frame>(new() { AllowSynchronousContinuations = true });
    private readonly Queue<Frame> behindWindow = new();
    private readonly Dictionary<ulong, int> inWindow = [];
    private readonly Dictionary<ulong, Receiver> pending = [];
    private readonly Dictionary<ulong, Receiver> subscriptions = [];
    private readonly TaskCompletionSource<MqException> ended = new();
    private (ulong Bytes, uint Requests) window;
    private long inWindowBytes;
    private ulong ids;
    private long heard = Environment.TickCount64;
    private long reads; // how often data has arrived
    private bool downloading; // bytes of a frame have arrived, and the rest has not
    private bool uploading; // a CREDIT has arrived: that is how a broker reports a slow upload
    private long traffic; // payload bytes of all received frames and completed requests
    private Task ping = Task.CompletedTask;

    public Connection(Loop loop, Address address, Stream stream, TimeSpan requestTimeout)
    {
        (this.loop, Address, this.stream) = (loop, address, stream);
        this.requestTimeout = requestTimeout;
        _ = Task.Run(() => CloseAfter(ReadFrames));
        _ = Task.Run(() => CloseAfter(WriteFrames));
    }

    public Address Address { get; }

    /// <summary>What the broker said about itself; there once it is dialled.</summary>
    public HelloResponse Hello { get; private set; } = null!;

    public Task Ended => ended.Task;

    public bool IsOpen => !Ended.IsCompleted;

    /// <summary>
    /// Sends a request, in the order of the calls. An answer of several frames needs "last", which
    /// sees each and says whether it is the end. The connection takes ownership of "pooledTail".
    /// </summary>
    public Task<T> Call<T>(
        Action<Writer> request,
        uint waitMs = 0,
        Func<T, bool>? last = null,
        ArraySegment<byte> pooledTail = default,
        bool isWatch = false)
        where T : IMessage<T>
        {
        if (!IsOpen)
        {
            return Task.FromException<T>(new MqException("the request was not sent", ended.Task.Result));
        }

        var result = new TaskCompletionSource<T>();
        var frame = Frame.Of(T.Command, ++ids, request) with { PooledTail = pooledTail, IsWatch = isWatch };
        var timeout = requestTimeout + TimeSpan.FromMilliseconds(waitMs);
        pending[frame.Id] = new(Take, result.SetException, timeout, traffic);
        if (frame.Is<HelloRequest>() || frame.Is<AuthRequest>() || frame.Is<PingRequest>())
        {
            outgoing.Writer.TryWrite(frame);
        }
        else
        {
            behindWindow.Enqueue(frame);
            FillWindow();
        }

        return result.Task;

        void Take(Frame received)
        {
            var answer = received.As<T>();
            if (answer is HelloResponse hello)
            {
                (Hello, window) = (hello, (hello.WindowBytes, hello.WindowRequests));
            }

            if (last?.Invoke(answer) ?? true)
            {
                Finish(received.Id);
                result.SetResult(answer);
            }
        }
    }

    /// <summary>Makes a subscription. Its callbacks run under the gate, outside the loop.</summary>
    public async Task<ulong> Subscribe<T>(
        Action<Writer> request, Action<Frame> pushed, Action<MqException> end)
        where T : IMessage<T>
        {
        var id = ids + 1;
        subscriptions[id] = new(pushed, end, Timeout.InfiniteTimeSpan, traffic);
        try
        {
            await Call<T>(request);
            return id;
        }
        catch (MqException)
        {
            Unsubscribe(id);
            throw;
        }
    }

    public void Unsubscribe(ulong id) => subscriptions.Remove(id);

    public void Credit(CreditRequest credit) =>
        outgoing.Writer.TryWrite(Frame.Of(CreditRequest.Command, ++ids, credit.Write));

    public Task Ping() => Call<PingResponse>(new PingRequest { Opaque = 0 }.Write);

    /// <summary>Pings a silent broker; ends if it stays silent or owes an answer.</summary>
    public void Supervise(TimeSpan keepalive)
    {
        NoteProgress();
        var silence = TimeSpan.FromMilliseconds(Environment.TickCount64 - Volatile.Read(ref heard));
        if (ping.IsCompleted && silence > keepalive)
        {
            // After a pause of this process the broker still gets its time to answer.
            Volatile.Write(ref heard, Environment.TickCount64 - (long)keepalive.TotalMilliseconds);
            ping = Ping();
            Loop.Forget(ping);
        }
        else if (silence > KeepalivesMax * keepalive || pending.Values.Any(p => p.Deadline.Passed))
        {
            Close(new TimeoutException("the broker did not respond in time"));
        }
    }

    /// <summary>Closes the connection to a silent broker as if it had broken.</summary>
    public void GiveUp() =>
        Close(new TimeoutException("the broker stopped responding while other nodes still respond"));

    /// <summary>Sends a PING, and gives up unless something arrives within 1.5 seconds.</summary>
    public async Task GiveUpUnlessHeard()
    {
        // The time is counted in steps, so that a pause of this process uses up only one of them.
        const int Steps = 6;
        const int StepMs = 250;
        var before = Volatile.Read(ref reads);
        Loop.Forget(Ping());
        for (var step = 0; step < Steps; step++)
        {
            await Task.Delay(StepMs);
            if (Volatile.Read(ref reads) != before)
            {
                return;
            }
        }

        GiveUp();
    }

    public void Close(Exception cause)
    {
        MqException Reason() =>
            new(ErrorKind.Connection, $"the connection to {Address} was closed", cause);
        if (ended.TrySetResult(Reason()))
        {
            outgoing.Writer.Complete();
            stream.Dispose();
            List<Receiver> receivers = [.. pending.Values, .. subscriptions.Values];
            pending.Clear();
            subscriptions.Clear();
            receivers.ForEach(receiver => receiver.Fail(Reason()));
        }
    }

    /// <summary>A slow transfer restarts the timeouts: any request may be behind it.</summary>
    private void NoteProgress()
    {
        if (Interlocked.Exchange(ref downloading, false) || uploading)
        {
            foreach (var request in pending.Values)
            {
                if (traffic - request.TrafficStart < AheadBytesMax)
                {
                    request.Deadline = Deadline.After(request.Timeout);
                }
            }
        }

        uploading = false;
    }

    private void FillWindow()
    {
        while (behindWindow.TryPeek(out var next) && (inWindow.Count == 0 || Fits(next)))
        {
            // A watch that stayed in the window would delay a batch that needs all of it.
            if (!next.IsWatch)
            {
                inWindow[next.Id] = next.Size;
                inWindowBytes += next.Size;
            }

            outgoing.Writer.TryWrite(behindWindow.Dequeue());
        }
    }

    private bool Fits(Frame frame) =>
        inWindow.Count < window.Requests
            && (ulong)(inWindowBytes + frame.Size) <= window.Bytes;

    private void Finish(ulong id)
    {
        pending.Remove(id);
        inWindow.Remove(id, out var bytes);
        inWindowBytes -= bytes;
        traffic += bytes;
        FillWindow();
    }

    private async Task CloseAfter(Func<Task> work)
    {
        try
        {
            await work();
        }
        catch (Exception e)
        {
            // A write can fail on the thread that queued it, in the middle of a change of state.
            await SwitchToThreadPool();
            lock (loop.Gate)
            {
                Close(e);
            }
        }
    }

    private static ConfiguredTaskAwaitable SwitchToThreadPool() =>
        Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);

    /// <summary>
    /// A large frame starts on the thread that queued it, so that the broker doesn't have to wait
    /// for a free thread of the pool. That never blocks: if the socket is full, the write continues
    /// later. Small frames are written on the thread pool, so that they can share a system call.
    /// So is everything with TLS, because the gate must not be held while a frame is encrypted.
    /// </summary>
    private async Task WriteFrames()
    {
        var buffered = new BufferedStream(stream, BufferBytes);
        while (await outgoing.Reader.WaitToReadAsync().ConfigureAwait(false))
        {
            if (stream is SslStream
                || (outgoing.Reader.TryPeek(out var first) && first.Size < BufferBytes))
            {
                await SwitchToThreadPool();
            }

            while (outgoing.Reader.TryRead(out var frame))
            {
                await frame.Write(buffered).ConfigureAwait(false);
            }

            await buffered.FlushAsync().ConfigureAwait(false);
        }
    }

    private async Task ReadFrames()
    {
        var buffered = new BufferedStream(stream, BufferBytes);
        Action alive = () =>
        {
            Volatile.Write(ref heard, Environment.TickCount64);
            Interlocked.Increment(ref reads);
            Volatile.Write(ref downloading, true);
        };
        while (IsOpen)
        {
            var frame = await Frame.Read(buffered, alive);
            Volatile.Write(ref downloading, false);
            lock (loop.Gate)
            {
                Dispatch(frame);
            }
        }
    }

    private void Dispatch(Frame frame)
    {
        traffic += frame.Payload.Length;
        if (frame.Is<PingRequest>())
        {
            outgoing.Writer.TryWrite(frame with { Command = frame.Command | Frame.AnswerBit });
        }
        else if (frame.Is<CreditPush>())
        {
            var credit = frame.As<CreditPush>();
            window = (credit.WindowBytes, credit.WindowRequests);
            uploading = true;
            FillWindow();
        }
        else if (frame.Command == Frame.Error)
        {
            var refusal = new MqException(Failure.Read(new Reader(frame.Payload)));
            if (frame.Id == 0 || Fatal.Contains(refusal.Code))
            {
                throw refusal;
            }

            pending.GetValueOrDefault(frame.Id)?.Fail(refusal);
            Finish(frame.Id);
        }
        else
        {
            var isPush = frame.Is<DeliverPush>() || frame.Is<LeasedPush>();
            (isPush ? subscriptions : pending).GetValueOrDefault(frame.Id)?.Take(frame);
        }
    }

    private sealed record Receiver(
        Action<Frame> Take, Action<MqException> Fail, TimeSpan Timeout, long TrafficStart)
    {
        public Deadline Deadline { get; set; } = Deadline.After(Timeout);
    }
}
