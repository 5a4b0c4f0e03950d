using System.Text;
using System.Text.Json.Serialization;

namespace PulseMQ.Tests;

/// <summary>The events that every SDK writes: clients/conformance/events.json.</summary>
internal static class EventTests
{
    private const string Text = "Zoë \"7\"\n😀";
    private static readonly JsonMessageSerializer Json = new();

    public static void Unions() => Check<Event>("union", new Refunded("o-7", Text));

    public static void Decimals() => Check("decimal", new Invoice(12345678901234567.89m));

    public static void Times() =>
        Check("time", new Shipment(new(2026, 1, 2, 3, 4, 5, 678, TimeSpan.Zero)));

    public static void Integers() => Check("integer", new Account((1L << 53) + 1));

    public static void Strings() => Check("string", Text);

    public static void PlainTextKeepsItsQuotes()
    {
        Assert.Equal("\"a\"", new Written("\"a\"", []).Decode<string>());
        var forwarded = new Written("\"a\",\"b\"", new() { ["json-type"] = "string" });
        Assert.Equal(forwarded.Value, forwarded.Decode<string>());
    }

    private static void Check<T>(string name, T wanted)
    {
        var file = File.ReadAllBytes("../conformance/events.json");
        var bySdk = Json.Deserialize<Dictionary<string, Dictionary<string, Written>>>(file)![name];
        Assert.Equal(bySdk["dotnet"].Value, Encoding.UTF8.GetString(Json.Encode(wanted)!));
        foreach (var (sdk, written) in bySdk)
        {
            Assert.Equal(wanted, written.Decode<T>(), sdk);
        }
    }

    private sealed record Written(string Value, Dictionary<string, string> Headers)
    {
        public T Decode<T>() => Json.Decode<T>(new(
            new("events", 0), 0, 0, null, Encoding.UTF8.GetBytes(Value),
            [.. Headers.Select(h => Header.Of(h.Key, h.Value))]));
    }

    [JsonPolymorphic(TypeDiscriminatorPropertyName = "type")]
    [JsonDerivedType(typeof(Paid), "paid")]
    [JsonDerivedType(typeof(Refunded), "refunded")]
    private abstract record Event;

    private sealed record Paid(string Order) : Event;

    private sealed record Refunded(string Order, string Reason) : Event;

    private sealed record Invoice(decimal Total);

    private sealed record Shipment(DateTimeOffset At);

    private sealed record Account(long Id);
}
