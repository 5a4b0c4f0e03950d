using System.Text;
using System.Text.Json;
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

    public static void StringsAreUnchangedUnlessParsed()
    {
        var bySdk = Written("string");
        Assert.Equal(bySdk["dotnet"], Encoding.UTF8.GetString(Json.Encode(Text)!));
        foreach (var (sdk, written) in bySdk)
        {
            var text = Decode<string>(written);
            Assert.Equal(written, text, sdk);
            var plain = sdk is "dotnet" or "java";
            Assert.Equal(Text, plain ? text : JsonSerializer.Deserialize<string>(text)!, sdk);
        }
    }

    private static void Check<T>(string name, T wanted)
    {
        var bySdk = Written(name);
        Assert.Equal(bySdk["dotnet"], Encoding.UTF8.GetString(Json.Encode(wanted)!));
        foreach (var (sdk, written) in bySdk)
        {
            Assert.Equal(wanted, Decode<T>(written), sdk);
        }
    }

    private static Dictionary<string, string> Written(string name)
    {
        var file = File.ReadAllBytes("../conformance/events.json");
        return Json.Deserialize<Dictionary<string, Dictionary<string, string>>>(file)![name];
    }

    private static T Decode<T>(string value) =>
        Json.Decode<T>(new(new("events", 0), 0, 0, null, Encoding.UTF8.GetBytes(value), []));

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
