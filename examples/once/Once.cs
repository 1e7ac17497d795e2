using System.Diagnostics;
using System.Runtime.ExceptionServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

/// <summary>A job that one process of all replicas runs. Copy this file without its Main, and call Run.</summary>
/// <remarks>It cannot use a Unix socket, and does not retry a failed job. It exits at once on SIGTERM, and the work must end within a
/// second of its cancellation.</remarks>
public sealed class Once
{
    // Your scheduler makes this call every day at 02:00 UTC, in every process.
    internal static Task Main() => Once.Run("nightly-report", "0 2 * * *", "UTC", TimeSpan.FromSeconds(30),
        (run, stop) => Console.Out.WriteLineAsync("the report runs here"));

    /// <summary>
    /// Runs the work, unless another process has this run, and returns whether it ran here. The work may take any
    /// time. Its token is cancelled if the run is lost. Its own error is passed on, after a loss as the inner one. The
    /// run lasts for <paramref name="ttl"/> without a renewal, so a dead process blocks the job for that long.
    /// Errors are also printed, in case nobody awaits.
    /// </summary>
    /// <exception cref="IOException">The run was lost or could not start. Perhaps no replica ran the job.</exception>
    public static async Task<bool> Run(string job, string schedule, string timezone, TimeSpan ttl,
        Func<Once, CancellationToken, Task> work, CancellationToken cancel = default)
    {
        var api = Environment.GetEnvironmentVariable("BELLWETHER_API") is { Length: > 0 } set
            ? set : "http://127.0.0.1:4040";
        if (!Regex.IsMatch(api, @"^http://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+]):\d+$"))
            throw GiveUp($"BELLWETHER_API is {api}; write http://host:port (no unix socket here)");
        if (!Regex.IsMatch(job, "^[a-z0-9_-]+$"))
            throw GiveUp($"{job}: a job's name may have only a-z, 0-9, _ and -");
        // With a fixed slot, a late repetition cannot take the next run.
        var query = $"&schedule={Uri.EscapeDataString(schedule)}&timezone={Uri.EscapeDataString(timezone)}"
            + $"&slot={DateTime.UtcNow:s}Z&ttl={(int)ttl.TotalMilliseconds}ms";
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancel);
        var run = new Once(api, job, query, (int)ttl.TotalMilliseconds, stop, cancel);
        try
        {
            if (!await run.Take()) return false;
        }
        catch (OperationCanceledException)
        {
            await run.Report(""); // The request may have arrived.
            throw;
        }
        await run.Supervise(work);
        return true;
    }

    /// <summary>Ask before each action. It reads the clock, so it is right even after a pause.</summary>
    public bool Valid
    {
        get
        {
            lock (clock)
            {
                if (ended || cancel.IsCancellationRequested) return false;
                ended = TimeLeft <= 0 || stop.IsCancellationRequested;
                if (ended) Warn("the sidecar has not renewed the run in time, so the work must stop");
                return !ended;
            }
        }
    }

    /// <summary>For fencing: the scheduled time in Unix seconds.</summary>
    public long Term { get; private set; }

    // All times are in milliseconds.
    const int Timeout = 5_000; // What a busy sidecar may need.
    const int StartTimeout = 10_000; // The sidecar may start later than the application.
    const int Patience = 60_000; // Enough for a failover of the store.
    const int Pause = 500; // Each retry is a write to the store.
    static readonly HttpClient Client = new(new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false })
    {
        MaxResponseContentBufferSize = 65_536, // Far more than a sidecar sends.
    };
    static volatile bool everAnswered; // Then the address is right, and silence is a restart.

    readonly string api, job, query, id = Guid.NewGuid().ToString();
    readonly int ttl;
    readonly CancellationTokenSource stop;
    readonly CancellationToken cancel;
    readonly Stopwatch clock = Stopwatch.StartNew();
    readonly HashSet<string> warned = new();
    string by = "";
    long deadline;
    bool ended;

    /// <summary>The status is 0 if there was no answer.</summary>
    sealed record Answer(long Sent, int Status, string Text, JsonObject Body)
    {
        public bool IsUnclear => Status == 0 || (Status == 503 && Body["error"] != null);
    }

    Once(string api, string job, string query, int ttl, CancellationTokenSource stop, CancellationToken cancel) =>
        (this.api, this.job, this.query, this.ttl, this.stop, this.cancel) = (api, job, query, ttl, stop, cancel);

    long Now => clock.ElapsedMilliseconds;

    /// <summary>The last quarter of the ttl is for the work to stop.</summary>
    int TimeLeft => (int)Math.Max(0, deadline - ttl / 4 - Now);

    async Task<bool> Take()
    {
        var limit = Math.Max(Patience, 2 * ttl); // After a replica has died, the next start gets 503 for a whole ttl.
        while (true)
        {
            var answer = await Post("", query, Timeout, cancel);
            if (!answer.IsUnclear && answer.Body["yours"] == null)
            {
                var why = answer.Status is 400 or 403
                    ? "refuses" : "is no sidecar, or too old: this needs Bellwether 0.6.0 or newer";
                throw GiveUp($"{job}: BELLWETHER_API: {api} {why}: {answer.Status} {answer.Text}");
            }
            if (answer.Status != 0) everAnswered = true;
            if (answer.Status == 409)
            {
                if (answer.Body["trouble"]?.ToString() is "failed" or "lost")
                    Warn($"the call is skipped, but the run has not succeeded: {answer.Body["error"]}");
                return false;
            }
            if (answer.Status == 200)
            {
                by = $"&by={Uri.EscapeDataString((string)answer.Body["by"]!)}";
                Term = ((DateTimeOffset)answer.Body["slot"]!).ToUnixTimeSeconds();
                deadline = answer.Sent + ttl;
                if (TimeLeft > 0) return true;
            }
            var left = (everAnswered ? limit : StartTimeout) - Now;
            if (left <= 0) throw GiveUp($"{job} was not started: {answer.Text}");
            await Task.Delay((int)Math.Max(Pause, Math.Min(left, (long?)answer.Body["ask_again_in_ms"] ?? 0)), cancel);
        }
    }

    async Task Supervise(Func<Once, CancellationToken, Task> work)
    {
        using var returned = new CancellationTokenSource();
        stop.CancelAfter(TimeLeft);
        var renewal = Task.Run(() => Renew(returned.Token));
        Exception? failure = null;
        try
        {
            await work(this, stop.Token);
        }
        catch (Exception error)
        {
            failure = error;
        }
        var inTime = Valid;
        End();
        returned.Cancel(); // Only now, so that work that stops slowly still keeps the next run out.
        await renewal;
        if (failure != null && (inTime || failure is not OperationCanceledException))
            Warn($"the work has failed: {failure}");
        await Report(inTime ? $"&exit_code={(failure == null ? 0 : 1)}" : ""); // None means that the work was stopped.
        if (!inTime)
        {
            cancel.ThrowIfCancellationRequested();
            throw GiveUp($"{job} has lost its run before the work had ended", failure);
        }
        if (failure != null) ExceptionDispatchInfo.Throw(failure);
    }

    async Task Renew(CancellationToken returned)
    {
        try
        {
            var next = deadline - ttl + ttl / 4;
            while (true)
            {
                await Task.Delay((int)Math.Max(0, next - Now), returned);
                var answer = await Post("", query, Timeout, returned);
                next = answer.IsUnclear ? Now + Pause : answer.Sent + ttl / 4;
                if (answer.IsUnclear) continue;
                if (answer.Body["yours"]?.ToString() != "true")
                    throw new IOException($"the renewal was refused: {answer.Text}");
                lock (clock)
                {
                    if (!Valid) continue; // A late answer must not undo the end.
                    deadline = answer.Sent + ttl;
                    stop.CancelAfter(TimeLeft);
                }
            }
        }
        catch (Exception error)
        {
            if (!returned.IsCancellationRequested) Warn(error.Message);
            End();
        }
    }

    async Task Report(string result)
    {
        for (var limit = Now + ttl; ; await Task.Delay(Pause))
        {
            var answer = await Post("/end", result, cancel.IsCancellationRequested ? 1000 : Timeout, default);
            if (answer.IsUnclear && Now < limit && !cancel.IsCancellationRequested) continue;
            // 409: the end is known already, or this process never had the run.
            if (answer.Status is not (200 or 409)) Warn($"the end was not recorded: {answer.Text}");
            return;
        }
    }

    async Task<Answer> Post(string path, string parameters, int within, CancellationToken abort)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(abort);
        timeout.CancelAfter(within);
        var (url, sent) = ($"{api}/once/{job}{path}?run={id}{by}{parameters}", Now);
        try
        {
            using var response = await Client.PostAsync(url, null, timeout.Token);
            var text = (await response.Content.ReadAsStringAsync()).Trim();
            var answer = new Answer(sent, (int)response.StatusCode, text, Parse(text));
            foreach (var field in new[] { "report", "warning" }) Warn(answer.Body[field]?.ToString());
            if (answer.IsUnclear) Warn(answer.Body["error"]?.ToString());
            return answer;
        }
        catch (Exception error) when (error is HttpRequestException or OperationCanceledException)
        {
            abort.ThrowIfCancellationRequested();
            var cause = error is HttpRequestException ? error.Message : "timed out";
            var text = $"no sidecar answers at {api}: {cause}; start it, or set BELLWETHER_API";
            Warn(text);
            return new(sent, 0, text, new());
        }
    }

    void End()
    {
        lock (clock) ended = true;
        stop.CancelAfter(0); // Cancel() would run the work's callbacks on this thread.
    }

    /// <summary>Prints each text once in a run, and at most 100 texts.</summary>
    void Warn(string? text)
    {
        lock (clock)
        {
            if (text == null || warned.Count >= 100 || !warned.Add(text)) return;
            Console.Error.WriteLine($"bellwether: {job}: {text}");
        }
    }

    static IOException GiveUp(string why, Exception? cause = null)
    {
        Console.Error.WriteLine($"bellwether: the call gives up: {why}");
        return new(why, cause);
    }

    static JsonObject Parse(string text)
    {
        try { return JsonNode.Parse(text) as JsonObject ?? new(); }
        catch (JsonException) { return new(); }
    }
}
