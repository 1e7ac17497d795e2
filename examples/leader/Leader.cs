using System.Diagnostics;
using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;

/// <summary>Work that only the leader does. The sidecar says whether this replica leads.</summary>
static class Leader
{
    static readonly string Sidecar = Environment.GetEnvironmentVariable("SIDECAR") ?? "http://localhost:4040";
    static readonly HttpClient Client = new(new SocketsHttpHandler { UseProxy = false }); // Not the proxy in $http_proxy.
    static readonly TimeSpan LongestPiece = TimeSpan.FromMilliseconds(50);
    // The request needs time too. A resignation waits this long.
    static readonly TimeSpan ValidFor = LongestPiece + TimeSpan.FromMilliseconds(50);
    static readonly TimeSpan AnswerValidity = TimeSpan.FromSeconds(1); // The sidecar's --answer-validity.

    static Leader()
    {
        if (ValidFor > AnswerValidity)
        {
            throw new InvalidOperationException("a piece of work is too long for an answer: split it, or see docs/application.md#long-work");
        }
    }

    /// <summary>Whether this replica leads, and the sidecar's answer. Without an answer it does not lead.</summary>
    static async Task<(bool Leads, JsonNode? Answer)> Ask(string query, TimeSpan timeout)
    {
        using var deadline = new CancellationTokenSource(timeout);
        try
        {
            using var response = await Client.GetAsync($"{Sidecar}/leader{query}", deadline.Token);
            var answer = JsonNode.Parse(await response.Content.ReadAsStringAsync(deadline.Token));
            return (response.StatusCode == HttpStatusCode.OK, answer);
        }
        catch (Exception error) when (error is HttpRequestException or OperationCanceledException or JsonException)
        {
            return (false, null);
        }
    }

    /// <summary>How much time is left in which this replica surely leads.</summary>
    static async Task<TimeSpan> LeadsFor()
    {
        var sent = Stopwatch.StartNew();
        var (leads, answer) = await Ask($"?valid_for={(long)ValidFor.TotalMilliseconds}ms", TimeSpan.FromSeconds(1));
        if (!leads)
        {
            return TimeSpan.Zero;
        }
        var validForMs = (int)answer!["valid_for_ms"]!;
        if (validForMs <= LongestPiece.TotalMilliseconds)
        {
            // Normal just before a lease ends. If it lasts, the sidecar's --answer-validity is too short.
            Console.Error.WriteLine($"no work: the answer is valid for only {validForMs} ms");
        }
        return TimeSpan.FromMilliseconds(validForMs) - sent.Elapsed;
    }

    /// <summary>Asks before each piece of work.</summary>
    static async Task Work(CancellationToken stop)
    {
        Console.WriteLine("the work starts");
        while (!stop.IsCancellationRequested)
        {
            if (await LeadsFor() > LongestPiece)
            {
                Console.WriteLine("one piece of work");
            }
            await Task.Delay(100);
        }
        Console.WriteLine("the work stops");
    }

    /// <summary>Starts the work when this replica becomes the leader, and stops it when it no longer leads.</summary>
    static async Task Follow()
    {
        var (seen, term) = ("", 0L);
        var (stop, worker) = (new CancellationTokenSource(), Task.CompletedTask);
        while (true)
        {
            // This answer permits no work, so it needs no validity.
            var (leads, answer) = await Ask($"?valid_for=0s&wait=30s&seen={seen}", TimeSpan.FromSeconds(35));
            seen = (string?)answer?["version"] ?? ""; // Empty after an error, so that the next answer comes at once.
            var newTerm = leads ? (long)answer!["term"]! : 0;
            if (newTerm != term) // Between two terms of this replica, another one may have led.
            {
                stop.Cancel();
                await worker;
                stop = new CancellationTokenSource();
                worker = leads ? Work(stop.Token) : Task.CompletedTask;
                term = newTerm;
            }
            await Task.Delay(100); // Limits the rate of retries.
        }
    }

    static Task Main() => Follow();
}
