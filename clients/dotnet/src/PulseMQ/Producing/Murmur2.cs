using System.Buffers.Binary;

namespace PulseMQ.Producing;

/// <summary>The partition of a key, as in every client: docs/protocol/partitioner.md.</summary>
internal static class Murmur2
{
    public static int Partition(byte[] key, int partitions)
    {
        const uint M = 0x5bd1e995;
        var input = new Input(key);
        var h = 0x9747b28c ^ (uint)key.Length;
        while (input.Rest.Length >= 4)
        {
            var k = BinaryPrimitives.ReadUInt32LittleEndian(input.Take(4)) * M;
            h = (h * M) ^ ((k ^ (k >> 24)) * M);
        }

        if (input.HasMore)
        {
            h = (h ^ (uint)input.LittleEndian(input.Rest.Length)) * M;
        }

        h = (h ^ (h >> 13)) * M;
        return (int)((h ^ (h >> 15)) & int.MaxValue) % partitions;
    }
}
