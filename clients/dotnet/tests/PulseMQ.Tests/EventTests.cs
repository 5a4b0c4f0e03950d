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

    public static void SnakeCaseFieldsAreRead()
    {
        var cart = Decode<Cart>("""
            {"order_id":7,"by_shop":{"order_id":[{"type":"taxed","net_price":1.10}]},"a_b":{}}
            """);
        Assert.Equal(new(7, new() { ["order_id"] = [new Taxed(1.10m)] }), cart);
        Assert.Equal(1, Decode<Cart>("""{"orderId":1,"order_id":2}""").OrderId);
    }

    public static void AnUnrelatedObjectIsRejected()
    {
        const string Other = """{"user":{"id":1}}""";
        Assert.Throws<DeserializationException>(() => Decode<Account>(Other));
        Assert.Throws<DeserializationException>(() => Decode<Paid>(Other));
        Assert.Equal(3, Decode<Policy>(Other).Retries);
        Assert.Equal(new(null), Decode<Patch>(Other));
        Assert.Equal(new(0), Decode<Account>("{}")); // Go can omit all zero values.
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
    [JsonDerivedType(typeof(Taxed), "taxed")]
    private abstract record Event;

    private sealed record Paid(string Order) : Event;

    private sealed record Refunded(string Order, string Reason) : Event;

    private sealed record Taxed(decimal NetPrice) : Event;

    private sealed record Cart(long OrderId, Dictionary<string, Event[]> ByShop);

    private sealed record Policy
    {
        public int Retries { get; set; } = 3;
    }

    private sealed record Patch(string? Name, int Count = 0);

    private sealed record Invoice(decimal Total);

    private sealed record Shipment(DateTimeOffset At);

    private sealed record Account(long Id);
}
