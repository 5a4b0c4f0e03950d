using System.Runtime.InteropServices;

namespace PulseMQ.Batches;

/// <summary>Compresses with libzstd, if it is installed. The runtime has no zstd encoder.</summary>
internal static class NativeZstd
{
    private const int Level = 3;

    private static readonly string[] Names = ["libzstd.so.1", "libzstd", "zstd"];
    private static readonly Lazy<CompressFunction?> Function = new(Load);

    [UnmanagedFunctionPointer(CallingConvention.Cdecl)]
    private delegate nuint CompressFunction(
        ref byte target, nuint capacity, ref byte source, nuint size, int level);

    public static bool IsAvailable => Function.Value is not null;

    /// <summary>Returns the data itself unless compressing makes it smaller.</summary>
    public static ReadOnlyMemory<byte> Compress(ReadOnlyMemory<byte> data)
    {
        var packed = GC.AllocateUninitializedArray<byte>(data.Length);
        var size = Function.Value!(
            ref MemoryMarshal.GetArrayDataReference(packed),
            (nuint)packed.Length,
            ref MemoryMarshal.GetReference(data.Span),
            (nuint)data.Length,
            Level);

        // Error codes, including the one for a full target, are larger than any size.
        return size < (nuint)data.Length ? packed.AsMemory(0, (int)size) : data;
    }

    private static CompressFunction? Load()
    {
        foreach (var name in Names)
        {
            if (NativeLibrary.TryLoad(name, typeof(NativeZstd).Assembly, null, out var library)
                && NativeLibrary.TryGetExport(library, "ZSTD_compress", out var address))
            {
                return Marshal.GetDelegateForFunctionPointer<CompressFunction>(address);
            }
        }

        return null;
    }
}
