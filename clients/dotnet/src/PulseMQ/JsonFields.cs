using System.Buffers;
using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace PulseMQ;

/// <summary>
/// Compares a message's fields with a type's properties. System.Text.Json alone would silently
/// leave a property at zero or null when the names differ.
/// </summary>
internal sealed class JsonFields
{
    private static readonly ConcurrentDictionary<JsonTypeInfo, JsonFields> Known = [];

    private readonly JsonTypeInfo type;

    // Each property is listed under its own name and under its snake_case name.
    private readonly Dictionary<string, JsonPropertyInfo> properties =
        new(StringComparer.OrdinalIgnoreCase);
    private readonly bool needsFields;

    private JsonFields(JsonTypeInfo type)
    {
        this.type = type;
        var keepsUnknown = type.Properties.Any(property => property.IsExtensionData);
        var blank = type.Properties.Count > 0 ? type.CreateObject?.Invoke() : null;
        foreach (var property in keepsUnknown ? [] : type.Properties)
        {
            properties[property.Name] = property;
            properties.TryAdd(JsonNamingPolicy.SnakeCaseLower.ConvertName(property.Name), property);
            needsFields |= type.PolymorphismOptions is null && !IsOptional(property, blank);
        }
    }

    public static JsonFields Of(Type type, JsonSerializerOptions options) =>
        Known.GetOrAdd(options.GetTypeInfo(Nullable.GetUnderlyingType(type) ?? type), t => new(t));

    /// <summary>Returns whether an object has only fields that the type doesn't know.</summary>
    public bool IsUnrelated(byte[] json)
    {
        var reader = new Utf8JsonReader(json);
        if (!needsFields || !reader.Read() || reader.TokenType != JsonTokenType.StartObject)
        {
            return false;
        }

        var unrelated = false;
        for (; reader.Read() && reader.TokenType == JsonTokenType.PropertyName; reader.Skip())
        {
            if (properties.ContainsKey(reader.GetString()!))
            {
                return false;
            }

            unrelated = true;
        }

        return unrelated;
    }

    /// <summary>Gives snake_case fields the names of their properties, at any depth.</summary>
    public ReadOnlySpan<byte> Rename(byte[] json)
    {
        if (!HasSnakeCase(json))
        {
            return json;
        }

        var renamed = new ArrayBufferWriter<byte>(json.Length);
        using var document = JsonDocument.Parse(json);
        using var writer = new Utf8JsonWriter(renamed);
        Copy(document.RootElement, writer);
        writer.Flush();
        return renamed.WrittenSpan;
    }

    private static bool IsOptional(JsonPropertyInfo property, object? blank) =>
        property.AssociatedParameter is { } parameter
            ? parameter.HasDefaultValue || parameter.IsNullable
            : property.Set is null || property.IsSetNullable || HasDefault(property, blank);

    /// <summary>An empty string only satisfies the compiler, so it is not a default.</summary>
    private static bool HasDefault(JsonPropertyInfo property, object? blank)
    {
        try
        {
            return (blank is null ? null : property.Get?.Invoke(blank)) switch
            {
                null or "" => false,
                ValueType value => !value.Equals(Activator.CreateInstance(value.GetType())),
                _ => true,
            };
        }
        catch (Exception)
        {
            return false; // The getter throws until the property is set.
        }
    }

    private static bool HasSnakeCase(ReadOnlySpan<byte> json)
    {
        const byte Underscore = (byte)'_';
        var possible = json.Contains(Underscore);
        var reader = new Utf8JsonReader(json);
        while (possible && reader.Read())
        {
            if (reader.TokenType == JsonTokenType.PropertyName
                && reader.ValueSpan.Contains(Underscore))
            {
                return true;
            }
        }

        return false;
    }

    private JsonFields Nested(Type? nested) => Of(nested ?? typeof(JsonElement), type.Options);

    private void Copy(JsonElement value, Utf8JsonWriter writer)
    {
        switch (value.ValueKind, type.Kind)
        {
            case (JsonValueKind.Array, JsonTypeInfoKind.Enumerable):
                writer.WriteStartArray();
                foreach (var item in value.EnumerateArray())
                {
                    Nested(type.ElementType).Copy(item, writer);
                }

                writer.WriteEndArray();
                break;
            case (JsonValueKind.Object, JsonTypeInfoKind.Object or JsonTypeInfoKind.Dictionary):
                var discriminator = type.PolymorphismOptions?.TypeDiscriminatorPropertyName;
                Derived(value).CopyFields(value, discriminator, writer);
                break;
            default:
                writer.WriteRawValue(value.GetRawText(), skipInputValidation: true);
                break;
        }
    }

    private void CopyFields(JsonElement value, string? discriminator, Utf8JsonWriter writer)
    {
        var present = value.EnumerateObject()
            .Select(field => field.Name)
            .ToHashSet(StringComparer.OrdinalIgnoreCase);
        writer.WriteStartObject();
        foreach (var field in value.EnumerateObject())
        {
            var property = properties.GetValueOrDefault(field.Name);
            var keepsName =
                property is null || present.Contains(property.Name) || field.Name == discriminator;
            writer.WritePropertyName(keepsName ? field.Name : property!.Name);
            Nested(property is { CustomConverter: null } ? property.PropertyType : type.ElementType)
                .Copy(field.Value, writer);
        }

        writer.WriteEndObject();
    }

    /// <summary>Returns the subtype that an object's discriminator selects, or this type.</summary>
    private JsonFields Derived(JsonElement value) =>
        type.PolymorphismOptions is { } union
            && value.TryGetProperty(union.TypeDiscriminatorPropertyName, out var tag)
            && union.DerivedTypes.FirstOrDefault(each => $"{each.TypeDiscriminator}" == $"{tag}")
                is { DerivedType: { } derived }
            ? Nested(derived)
            : this;
}
