namespace PulseMQ.Producing;

/// <summary>
/// Decides when a producer sends a batch that is not full. An idle partition skips the linger while
/// fewer than four partitions have requests in flight, and the oldest batch goes first. Without
/// that limit, keyed messages would be spread too thinly to form batches.
/// </summary>
internal sealed class Linger(TimeSpan? fixedLength, Func<TimeSpan> clock, Func<int> buffered)
{
    public static readonly TimeSpan DefaultMin = TimeSpan.FromMilliseconds(1);

    private const int BusyMax = 4;

    // The broker's cost is per batch, so the default linger grows with the busy partitions. With
    // few messages it stays short, because their callers may be waiting to send the next ones.
    private static readonly TimeSpan DefaultPerBusy = TimeSpan.FromMicroseconds(125);
    private static readonly TimeSpan DefaultPerMessage = TimeSpan.FromMicroseconds(4);
    private static readonly TimeSpan DefaultMax = TimeSpan.FromMilliseconds(25);

    private static readonly Comparer<Entry> ByAge =
        Comparer<Entry>.Create((a, b) => (a.Opened, a.Id).CompareTo((b.Opened, b.Id)));

    private readonly SortedSet<Entry> waitingForAck = new(ByAge);
    private readonly SortedSet<Entry> waitingForTurn = new(ByAge);
    private TimeSpan flushed = TimeSpan.MinValue;
    private int busyCount;
    private int entries;

    public TimeSpan Length => fixedLength ?? new(Math.Clamp(
        Math.Min(busyCount * DefaultPerBusy.Ticks, buffered() * DefaultPerMessage.Ticks),
        DefaultMin.Ticks,
        DefaultMax.Ticks));

    /// <summary>When the oldest batch's linger ends, or null if no batch is waiting.</summary>
    public TimeSpan? NextEnd
    {
        get
        {
            var (idle, busy) = (waitingForTurn.Min?.Opened, waitingForAck.Min?.Opened);
            return (idle < busy ? idle : busy ?? idle) + Length;
        }
    }

    /// <summary>
    /// Sends the oldest batches while there is room. A partition that cannot send is skipped.
    /// Overdue batches are sent too, because .NET's timers can be several milliseconds late.
    /// </summary>
    public void SendOldest()
    {
        while (waitingForTurn.Min is { } oldest && (busyCount < BusyMax || HasEnded(oldest.Opened)))
        {
            oldest.Send();
        }

        while (waitingForAck.Min is { } oldest && HasEnded(oldest.Opened))
        {
            oldest.Send();
        }
    }

    /// <summary>Ends the linger of every message that the application has sent so far.</summary>
    public void Flush()
    {
        flushed = clock();
        waitingForTurn.Concat(waitingForAck).ToList().ForEach(each => each.Send());
    }

    private bool HasEnded(TimeSpan opened) => opened <= flushed || clock() - opened >= Length;

    private bool HasTurn(TimeSpan opened) =>
        busyCount < BusyMax && (waitingForTurn.Min is not { } oldest || opened <= oldest.Opened);

    /// <summary>
    /// The state of one partition. If "send" sends a batch, it must call SetBusy before it returns.
    /// </summary>
    internal sealed class Entry(Linger linger, Action send)
    {
        private SortedSet<Entry>? waiting;
        private bool busy;

        public int Id { get; } = linger.entries++;
        public TimeSpan Opened { get; private set; }

        /// <summary>Records whether the partition has a request in flight.</summary>
        public void SetBusy(bool value)
        {
            if (busy != value)
            {
                busy = value;
                linger.busyCount += value ? 1 : -1;
            }
        }

        /// <summary>Returns whether a batch is due. If not, it starts waiting.</summary>
        public bool IsDue(TimeSpan opened, bool idle)
        {
            StopWaiting();
            Opened = opened;
            if ((idle && linger.HasTurn(opened)) || linger.HasEnded(opened))
            {
                return true;
            }

            waiting = idle ? linger.waitingForTurn : linger.waitingForAck;
            waiting.Add(this);
            return false;
        }

        public void StopWaiting()
        {
            waiting?.Remove(this);
            waiting = null;
        }

        public void Send()
        {
            StopWaiting();
            send();
        }
    }
}
