using System.Diagnostics;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

/// <summary>Work that one process of all replicas does. Copy this file without its Main, and call Lead.</summary>
/// <remarks>It cannot use a Unix socket. It exits at once on SIGTERM, and the work must end within a
/// second of its cancellation.</remarks>
public sealed class Leader
{
    internal static Task Main() => Leader.Lead(async (leader, stop) =>
    {
        Console.WriteLine("the work starts");
        try
        {
            while (leader.Valid)
            {
                Console.WriteLine("one piece of work");
                await Task.Delay(100, stop);
            }
        }
        finally
        {
            Console.WriteLine("the work stops");
        }
    });

    /// <summary>
    /// Runs the work each time this process begins to lead, and cancels the work's token when that ends.
    /// Returns when the work returns while this process still leads. The work's own error is passed on.
    /// After an error or a cancellation, another replica takes over. Errors are also printed, in case nobody awaits.
    /// </summary>
    /// <exception cref="IOException">The address is wrong, or the sidecar is too old or refuses.</exception>
    public static async Task Lead(Func<Leader, CancellationToken, Task> work, CancellationToken cancel = default)
    {
        var api = Environment.GetEnvironmentVariable("BELLWETHER_API") is { Length: > 0 } set
            ? set : "http://127.0.0.1:4040";
        if (!Regex.IsMatch(api, @"^http://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+]):\d+$"))
            throw GiveUp($"BELLWETHER_API is {api}; write http://host:port (no unix socket here)");
        for (var wasShort = false; ;)
        {
            cancel.ThrowIfCancellationRequested();
            using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancel);
            var leader = new Leader(api, stop, cancel);
            if (await leader.Run(work, wasShort)) return;
            wasShort = leader.IsShort;
        }
    }

    /// <summary>Ask before each action. It reads the clock, so it is right even after a pause.</summary>
    public bool Valid
    {
        get
        {
            lock (clock)
            {
                if (ended || cancel.IsCancellationRequested) return false;
                ended = expired = TimeLeft <= 0 || stop.IsCancellationRequested;
                if (ended) Warn("the sidecar has not renewed the leadership in time, so the work must stop");
                return !ended;
            }
        }
    }

    /// <summary>For fencing. Compare the epochs first.</summary>
    public long Term { get; private set; }

    public long Epoch { get; private set; }

    // All times are in milliseconds.
    const int LongPoll = 30_000; // So rarely does a standby ask.
    const int Timeout = 5_000; // What a busy sidecar may need beyond the wait.
    const int StartTimeout = 10_000; // The sidecar may start later than the application.
    const int Pause = 100; // Limits the rate of retries.
    const int ValidityMin = 100; // Less is over before the work has started.
    const int ShortHold = 5_000; // The sidecar counts work that has lasted so long as healthy.
    static readonly HttpClient Client = new(new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false })
    {
        MaxResponseContentBufferSize = 65_536, // Far more than a sidecar sends.
    };
    static volatile bool everAnswered; // Then the address is right, and silence is a restart.

    readonly string api, owner = Guid.NewGuid().ToString();
    readonly CancellationTokenSource stop;
    readonly CancellationToken cancel;
    readonly Stopwatch clock = Stopwatch.StartNew();
    string seen = "";
    int pause;
    long nextWarning, began, deadline, margin;
    bool ended, expired;

    sealed record Answer(bool Leads, long Term, long Epoch, long ValidFrom, long ValidFor);

    Leader(string api, CancellationTokenSource stop, CancellationToken cancel) =>
        (this.api, this.stop, this.cancel) = (api, stop, cancel);

    long Now => clock.ElapsedMilliseconds;

    long TimeLeft => deadline - margin - Now;

    bool IsShort => expired && deadline - margin - began < ShortHold;

    /// <summary>Returns whether the work has returned while this process still led.</summary>
    async Task<bool> Run(Func<Leader, CancellationToken, Task> work, bool wasShort)
    {
        using var returned = new CancellationTokenSource();
        Task? renewal = null;
        var outcome = ""; // Then the sidecar keeps the lead.
        try
        {
            var first = await Take();
            (Term, Epoch, began) = (first.Term, first.Epoch, Now);
            stop.CancelAfter((int)Math.Max(0, TimeLeft));
            renewal = Task.Run(() => Renew(first, returned.Token));
            await work(this, stop.Token);
            return Valid;
        }
        catch (IOException error) when (renewal == null)
        {
            throw GiveUp(error.Message);
        }
        catch (Exception error) when (renewal != null && !Valid)
        {
            // Work that is stopped can fail in any way, and this process must still lead again.
            if (error is OperationCanceledException) return false;
            Warn($"the work has failed after it had to stop: {error}");
            if (expired) outcome = "&outcome=failed";
            return false;
        }
        catch (Exception error) when (renewal != null)
        {
            Warn($"the work has failed, so the call ends: {error}");
            outcome = "&outcome=failed";
            throw;
        }
        finally
        {
            End();
            returned.Cancel(); // Only now, so that work that stops slowly still keeps the others out.
            await (renewal ?? Task.CompletedTask);
            // One short hold is no failure, because the sidecar may have been away.
            if (IsShort && wasShort) outcome = "&outcome=failed";
            await GiveBack(cancel.IsCancellationRequested ? "&outcome=cancelled" : outcome);
        }
    }

    async Task<Answer> Take()
    {
        while (true)
        {
            if (await Ask(LongPoll, cancel) is not { Leads: true } answer) continue;
            if (answer.ValidFor >= ValidityMin && Extend(answer) > 0) return answer;
            (seen, pause) = ("", Pause); // A longer validity does not end a long poll.
        }
    }

    async Task Renew(Answer last, CancellationToken returned)
    {
        try
        {
            while (true)
            {
                // A long poll, so that it also hears at once when the sidecar stands down.
                if (await Ask((int)Math.Max(10, last.ValidFor / 4), returned) is not { } answer) continue;
                if (!answer.Leads || (answer.Term, answer.Epoch) != (Term, Epoch)) break;
                last = answer;
                lock (clock)
                {
                    // A late answer must not undo the end.
                    if (Valid) stop.CancelAfter((int)Math.Max(0, Extend(answer)));
                }
            }
        }
        catch (Exception error)
        {
            if (!returned.IsCancellationRequested) Warn(error.Message);
        }
        End();
    }

    /// <summary>Lets the next leader start at once. If this fails, it starts when the answers have expired.</summary>
    async Task GiveBack(string outcome)
    {
        for (var attempt = 0; attempt < 2; attempt++)
        {
            using var timeout = new CancellationTokenSource(1000);
            try
            {
                using var response = await Client.DeleteAsync($"{api}/leader?owner={owner}{outcome}", timeout.Token);
                return;
            }
            catch (Exception error) when (error is HttpRequestException or OperationCanceledException) { }
        }
    }

    /// <summary>Returns null if it is worth asking again.</summary>
    async Task<Answer?> Ask(int longestWait, CancellationToken abort)
    {
        await Task.Delay(pause, abort);
        var (wait, sent) = (seen == "" ? 0 : longestWait, Now);
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(abort);
        timeout.CancelAfter(wait + Timeout);
        try
        {
            var url = $"{api}/leader?owner={owner}&wait={wait}ms&seen={seen}";
            using var response = await Client.GetAsync(url, timeout.Token);
            var (status, text) = ((int)response.StatusCode, (await response.Content.ReadAsStringAsync()).Trim());
            var body = Parse(text);
            if (body["owner"]?.ToString() != owner)
            {
                if (status == 503 && body["error"] != null) return Failed($"{status} {text}");
                var why = status is 400 or 403
                    ? "refuses" : "is no sidecar, or too old: this needs Bellwether 0.6.0 or newer";
                throw new IOException($"BELLWETHER_API: {api} {why}: {status} {text}");
            }
            (everAnswered, nextWarning, seen) = (true, 0, (string)body["version"]!);
            pause = response.Headers.RetryAfter == null ? 0 : Pause;
            long Get(string field) => (long)body[field]!;
            return new(status == 200, Get("term"), Get("epoch"), sent + Get("waited_ms"), Get("valid_for_ms"));
        }
        catch (Exception error) when (error is HttpRequestException or OperationCanceledException)
        {
            abort.ThrowIfCancellationRequested();
            return Failed(error is HttpRequestException ? error.Message : "timed out");
        }
    }

    Answer? Failed(string cause)
    {
        var text = $"no sidecar answers at {api}: {cause}; start it, or set BELLWETHER_API";
        if (!everAnswered && Now >= StartTimeout) throw new IOException(text);
        if (nextWarning == 0) nextWarning = Now + 1000; // A quick restart needs no warning.
        if (Now >= nextWarning)
        {
            Warn(text);
            nextWarning = Now + 60_000;
        }
        (seen, pause) = ("", Pause);
        return null;
    }

    /// <summary>Returns the time left.</summary>
    long Extend(Answer answer)
    {
        deadline = Math.Max(deadline, answer.ValidFrom + answer.ValidFor);
        margin = Math.Max(margin, answer.ValidFor / 4); // The work needs time to stop.
        return TimeLeft;
    }

    void End()
    {
        lock (clock) ended = true;
        stop.CancelAfter(0); // Cancel() would run the work's callbacks on this thread.
    }

    static JsonObject Parse(string text)
    {
        try { return JsonNode.Parse(text) as JsonObject ?? new(); }
        catch (JsonException) { return new(); }
    }

    static IOException GiveUp(string why)
    {
        Warn($"the call gives up: {why}");
        return new(why);
    }

    static void Warn(string text) => Console.Error.WriteLine($"bellwether: {text}");
}
