namespace PulseMQ.Network;

/// <summary>A partition's leader.</summary>
/// <param name="Node">0 while there is no leader.</param>
/// <param name="Epoch">-1 if the broker does not report it.</param>
/// <param name="Moves">How often this client has learned of a newer leader.</param>
/// <param name="Hinted">Whether it is from a redirect, which older metadata must not undo.</param>
internal readonly record struct Leader(uint Node, int Epoch, int Moves = 0, bool Hinted = false)
{
    public bool IsNewerThan(Leader other) =>
        Node != 0 && (Epoch > other.Epoch || (Epoch == other.Epoch && other.Node == 0));
}
