namespace PulseMQ.Consuming;

/// <summary>
/// What is kept of a handler call that has returned, until its sends end. No commit passes Held, which
/// is null if the call had no open record. It is small, because a backlog has one for each message.
/// </summary>
internal readonly record struct SendingCall(OwnedPartition Owned, HandlerSends Sends, long FirstOffset, Place? Held);
