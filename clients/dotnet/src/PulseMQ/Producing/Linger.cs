namespace PulseMQ.Producing;

/// <summary>
/// Decides when a producer sends a batch that is not full. An idle partition skips the linger while
/// fewer than four partitions have requests in flight, and the oldest batch goes first. Without
/// that limit, keyed messages would be spread too thinly to form batches.
/// </summary>
internal sealed class Linger(TimeSpan length, Func<TimeSpan> clock)
{
    private const int BusyMax = 4;

    private readonly HashSet<Entry> waitingForAck = [];
    private readonly SortedSet<Entry> waitingForTurn =
        new(Comparer<Entry>.Create((a, b) => (a.Opened, a.Id).CompareTo((b.Opened, b.Id))));
    private TimeSpan flushed = TimeSpan.MinValue;
    private int busyCount;
    private int entries;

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
    }

    /// <summary>Ends the linger of every message that the application has sent so far.</summary>
    public void Flush()
    {
        flushed = clock();
        waitingForTurn.Concat(waitingForAck).ToList().ForEach(each => each.Send());
    }

    private bool HasEnded(TimeSpan opened) => opened <= flushed || clock() - opened >= length;

    private bool HasTurn(TimeSpan opened) =>
        busyCount < BusyMax && (waitingForTurn.Min is not { } oldest || opened <= oldest.Opened);

    /// <summary>
    /// The state of one partition. If "send" sends a batch, it must call SetBusy before it returns.
    /// </summary>
    internal sealed class Entry(Linger linger, Action send)
    {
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

            ISet<Entry> waiting = idle ? linger.waitingForTurn : linger.waitingForAck;
            waiting.Add(this);
            return false;
        }

        public void StopWaiting()
        {
            linger.waitingForTurn.Remove(this);
            linger.waitingForAck.Remove(this);
        }

        public void Send()
        {
            StopWaiting();
            send();
        }
    }
}
