namespace PulseMQ.Consuming;

/// <summary>How batches get to a fetcher: by asking, or by being pushed.</summary>
internal interface ITransport
{
    /// <summary>Whether reading cannot continue until some of the buffer is freed.</summary>
    bool NeedsRoom { get; }

    /// <summary>Delivers from where the cursor has received, until it fails or is halted.</summary>
    Task Read(Cursor cursor, Connection leader);

    void Halt(Cursor cursor);

    /// <summary>Reports that a cursor has freed some of the buffer, or was paused or resumed.</summary>
    void Refill(Cursor cursor);

    void Close();
}
