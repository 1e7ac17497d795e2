using System.Diagnostics;

/// <summary>A scheduler inside the application. Each scheduled run starts on one replica, and the sidecar says on which.</summary>
static class Once
{
    static readonly string Sidecar = Environment.GetEnvironmentVariable("SIDECAR") ?? "http://localhost:4040";
    static readonly HttpClient Client = new(new SocketsHttpHandler { UseProxy = false }) // Not the proxy in $http_proxy.
    {
        Timeout = TimeSpan.FromSeconds(5),
    };

    /// <summary>Whether to start this run here. False: another replica has it. Throws if that is not known.</summary>
    static async Task<bool> IsMine(string job, string schedule, string timezone, TimeSpan giveUpAfter)
    {
        var times = $"schedule={Uri.EscapeDataString(schedule)}&timezone={Uri.EscapeDataString(timezone)}";
        var url = $"{Sidecar}/once/{job}?{times}&run={Guid.NewGuid()}";
        var began = Stopwatch.StartNew();
        while (true)
        {
            var status = 0;
            string reason;
            try
            {
                using var answer = await Client.PostAsync(url, null);
                status = (int)answer.StatusCode;
                reason = $"{status} {await answer.Content.ReadAsStringAsync()}";
            }
            catch (Exception error) when (error is HttpRequestException or TaskCanceledException)
            {
                reason = $"no answer: {error.Message}";
            }
            if (status is 200 or 409)
            {
                return status == 200;
            }
            if (status is not (0 or 503) || began.Elapsed >= giveUpAfter)
            {
                throw new HttpRequestException($"{job} was not started: {Sidecar}: {reason}");
            }
            await Task.Delay(1000); // A retry with the same id is safe.
        }
    }

    static async Task Main()
    {
        // In place of your scheduler: every day at 02:00 UTC, on every replica.
        if (await IsMine("nightly-report", "0 2 * * *", "UTC", TimeSpan.FromSeconds(60)))
        {
            Console.WriteLine("the report runs here");
        }
    }
}
