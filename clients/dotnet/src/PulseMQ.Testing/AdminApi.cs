using System.Diagnostics;
using System.Net;
using System.Text;
using System.Text.Json.Nodes;

namespace PulseMQ.Testing;

/// <summary>The test broker's controls, which use a node's HTTP API.</summary>
internal sealed class AdminApi(string address)
{
    private const int PollMs = 20;

    private static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false });

    /// <summary>Waits until a new cluster has more voters than its first node.</summary>
    public async Task WaitForVoters(TimeSpan timeout)
    {
        for (var watch = Stopwatch.StartNew(); ; await Task.Delay(PollMs))
        {
            try
            {
                await Send("/can-stop");
                return;
            }
            catch (HttpRequestException e) when (IsUnavailable(e) && watch.Elapsed < timeout)
            {
                // The other nodes are still joining.
            }
        }
    }

    public Task CreateTopic(string name) => Send("/api/v1/topics", new() { ["name"] = name });

    public async Task<int> RetryNow(string group)
    {
        var everyJob = new JsonObject { ["all"] = true, ["execute"] = true };
        return (int)(await Json($"{Route("groups", group)}/retry", everyJob))["jobs"]!;
    }

    /// <summary>
    /// Waits for two equal idle readings. Partitions are read one at a time, so a single reading
    /// can miss a job that another job has just sent.
    /// </summary>
    public async Task WaitUntilIdle(string group, TimeSpan timeout)
    {
        string? previous = null;
        for (var watch = Stopwatch.StartNew(); ; await Task.Delay(PollMs))
        {
            string? busy, positions = null;
            try
            {
                var state = await Json(Route("groups", group));
                busy = WhyBusy(state) ?? await WhyNotStarted(state);
                positions = busy is null ? $"{state["partitions"]}" : null;
            }
            catch (HttpRequestException e) when (IsUnavailable(e))
            {
                busy = e.Message;
            }

            if (positions is not null && positions == previous)
            {
                return;
            }

            var late = timeout != Timeout.InfiniteTimeSpan && watch.Elapsed > timeout;
            if (late && (busy ?? previous) is not null)
            {
                throw new TimeoutException(
                    $"Group '{group}' is not idle after {timeout}: {busy ?? "jobs keep arriving"}");
            }

            previous = positions;
        }
    }

    public async Task<IReadOnlyList<ConsumerRecord>> Messages(string topic)
    {
        var route = $"{Route("topics", topic)}/messages";
        List<ConsumerRecord> records = [];
        for (var cursor = ""; cursor is not null;)
        {
            var page = await Json($"{route}?from=start&limit=1000&after={cursor}");
            foreach (var item in Items(page, "items"))
            {
                var (partition, offset) = ((int)item["partition"]!, (long)item["offset"]!);
                var value = (bool?)item["cut"] == true
                    ? await Send($"{route}/{partition}/{offset}")
                    : Bytes(item, "value");
                var time = ((DateTimeOffset)item["time"]!).ToUnixTimeMilliseconds();
                var headers = Items(item, "headers")
                    .ConvertAll(header => new Header($"{header["key"]}", Bytes(header, "value")));
                records.Add(
                    new(new(topic, partition), offset, time, Bytes(item, "key"), value, headers));
            }

            cursor = (string?)page["next"];
        }

        return records;
    }

    private static string Route(string collection, string name) =>
        $"/api/v1/{collection}/{Uri.EscapeDataString(name)}";

    private static bool IsUnavailable(HttpRequestException e) =>
        e.StatusCode is HttpStatusCode.NotFound or HttpStatusCode.ServiceUnavailable;

    private static List<JsonNode> Items(JsonNode parent, string name) =>
        [.. parent[name]?.AsArray().OfType<JsonNode>() ?? []];

    private static byte[]? Bytes(JsonNode content, string name) =>
        ((string?)content[$"{name}_base64"], (string?)content[name]) switch
        {
            ({ } encoded, _) => Convert.FromBase64String(encoded),
            (_, { } text) => Encoding.UTF8.GetBytes(text),
            _ => null,
        };

    private static string? WhyBusy(JsonNode group)
    {
        var (queue, members) = (group["queue"], Items(group, "members").Count);
        if (group["missing"] is not null || (queue is not null && queue["unfinished"] is null))
        {
            return "some partitions are unavailable";
        }

        if (queue is null)
        {
            return (long?)group["lag"] > 0 ? $"lag {group["lag"]}, {members} consumers" : null;
        }

        return (long?)queue["unfinished"] == (long?)queue["delayed"]
            ? null
            : $"{queue["ready"]} ready, {queue["leased"]} running, "
                + $"{queue["dying"]} being dead-lettered, {members} workers";
    }

    /// <summary>A group's counts omit the partitions that it has not reached yet.</summary>
    private async Task<string?> WhyNotStarted(JsonNode group)
    {
        var topics = Items(group, "partitions")
            .ToLookup(each => $"{each["topic"]}", each => (int?)each["partition"]);
        foreach (var started in topics)
        {
            var used = Items(await Json(Route("topics", started.Key)), "partitions")
                .Where(each => (long?)each["end"] > 0 || each["error"] is not null);
            if (used.Select(each => (int?)each["partition"]).Except(started).Any())
            {
                return $"it has not started on every partition of '{started.Key}'";
            }
        }

        return topics.Count > 0 ? null : "it has not started on any topic";
    }

    private async Task<JsonNode> Json(string route, JsonObject? body = null) =>
        JsonNode.Parse(await Send(route, body))!;

    private async Task<byte[]> Send(string route, JsonObject? body = null)
    {
        var uri = new Uri($"http://{address}{route}");
        using var content = new StringContent($"{body}", Encoding.UTF8, "application/json");
        using var response =
            await (body is null ? Http.GetAsync(uri) : Http.PostAsync(uri, content));
        var data = await response.Content.ReadAsByteArrayAsync();
        if (response.IsSuccessStatusCode)
        {
            return data;
        }

        var problem = response.Content.Headers.ContentType?.MediaType == "application/problem+json"
            ? (string?)JsonNode.Parse(data)?["detail"]
            : Encoding.UTF8.GetString(data);
        throw new HttpRequestException(problem, null, response.StatusCode);
    }
}
