using System.Text;
using System.Text.Json;

namespace PulseMQ;

/// <summary>
/// Converts objects to message values and back. Implementations must be thread-safe. The client
/// never passes a string, bytes or null to a serializer.
/// </summary>
public interface ISerializer
{
    /// <summary>Returns the message value for an object.</summary>
    byte[] Serialize<T>(T value);

    /// <summary>
    /// Reads a message value. The text of an exception is logged, so it should not quote the value.
    /// </summary>
    T? Deserialize<T>(byte[] data);
}

/// <summary>
/// A serializer that uses System.Text.Json. By default, it writes camelCase names, reads names in
/// any case or in snake_case, and ignores unknown fields. It rejects an object that has only
/// unknown fields, unless all of the type's properties are optional. With your own options, only
/// the rules of System.Text.Json apply. Mark a property <c>required</c> to reject messages that lack it.
/// </summary>
public sealed class JsonMessageSerializer(JsonSerializerOptions? options = null) : ISerializer
{
    private static readonly JsonSerializerOptions Defaults = CreateDefaults();

    private readonly JsonSerializerOptions options = options ?? Defaults;

    /// <inheritdoc/>
    public byte[] Serialize<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(value, options);

    /// <inheritdoc/>
    public T? Deserialize<T>(byte[] data)
    {
        try
        {
            if (options != Defaults)
            {
                return JsonSerializer.Deserialize<T>(data, options);
            }

            var fields = JsonFields.Of(typeof(T), options);
            return fields.IsUnrelated(data)
                ? throw new DeserializationException("none of its fields match the type")
                : JsonSerializer.Deserialize<T>(fields.Rename(data), options);
        }
        catch (JsonException e)
        {
            // The original text can quote the value.
            throw new DeserializationException(
                $"it is not valid JSON or does not match the type at {e.Path ?? "$"}");
        }
    }

    private static JsonSerializerOptions CreateDefaults()
    {
        // Other languages do not always write a type discriminator first.
        JsonSerializerOptions defaults =
            new(JsonSerializerOptions.Web) { AllowOutOfOrderMetadataProperties = true };

        // Only read-only options cache their type information.
        defaults.MakeReadOnly();
        return defaults;
    }
}

/// <summary>
/// An exception that reports that a message's value cannot be read as the requested type.
/// </summary>
public sealed class DeserializationException(string message, Exception? cause = null)
    : Exception(message, cause);

/// <summary>Passes bytes and strings through, and gives other types to the serializer.</summary>
internal static class Payloads
{
    public static byte[]? Encode<T>(this ISerializer serializer, T value) => value switch
    {
        null => null,
        byte[] bytes => bytes,
        string text => Encoding.UTF8.GetBytes(text),
        Memory<byte> memory => memory.ToArray(),
        ReadOnlyMemory<byte> memory => memory.ToArray(),
        ArraySegment<byte> segment => segment.ToArray(),
        ProducerRecord or ConsumerRecord =>
            throw new ArgumentException("A record cannot be a payload: pass its value."),
        _ => serializer.Serialize(value),
    };

    public static T Decode<T>(this ISerializer serializer, ConsumerRecord record)
    {
        try
        {
            var value = record.Value switch
            {
                null => null,
                var bytes when typeof(T) == typeof(byte[]) => bytes,
                var bytes when typeof(T) == typeof(Memory<byte>) => bytes.AsMemory(),
                var bytes when typeof(T) == typeof(ReadOnlyMemory<byte>) =>
                    new ReadOnlyMemory<byte>(bytes),
                var bytes when typeof(T) == typeof(ArraySegment<byte>) =>
                    new ArraySegment<byte>(bytes),
                _ when typeof(T) == typeof(string) => record.Text,
                var bytes => (object?)serializer.Deserialize<T>(bytes),
            };
            return (T)(value ?? throw new DeserializationException("the value is null"));
        }
        catch (Exception e)
        {
            throw new DeserializationException(
                $"cannot read the value of {record} as {typeof(T).Name}: {e.Message}", e);
        }
    }
}
