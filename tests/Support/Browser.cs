using System.Diagnostics;
using System.Net.WebSockets;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace BfsTests;

/// <summary>A headless Chromium with one tab, driven through its DevTools protocol.</summary>
internal sealed class Browser : IDisposable
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromMinutes(2);

    private readonly string _profile = Directory.CreateTempSubdirectory("bfs-browser-").FullName;
    private readonly ClientWebSocket _socket = new();
    private readonly List<string> _errors = [];
    private readonly Process _process;
    private readonly string? _session;
    private int _lastId;

    public Browser(string program)
    {
        _process = Process.Start(new ProcessStartInfo(program,
        [
            "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
            "--disable-component-update", "--disable-sync", "--no-proxy-server", "--remote-debugging-port=0",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", $"--user-data-dir={_profile}",
            // As root it does not start with its sandbox.
            .. Environment.IsPrivilegedProcess ? (string[])["--no-sandbox"] : [],
        ])
        { RedirectStandardError = true })!;
        _process.BeginErrorReadLine();
        try
        {
            _session = Attach();
            Send("Runtime.enable");
            Send("Log.enable");
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>Uncaught exceptions, console messages, failed loads and violations of the content policy.</summary>
    public IReadOnlyList<string> Errors => _errors;

    /// <summary>Waits for the whole page: a slow browser shows the first rows of a table before the last.</summary>
    public void Open(string url)
    {
        Send("Page.navigate", new { url });
        ClusterFixture.WaitFor(() => Evaluate<bool>(
            $"location.href === {JsonSerializer.Serialize(url)} && document.readyState === 'complete'"));
    }

    /// <summary>The value of a JavaScript expression in the page.</summary>
    public T? Evaluate<T>(string expression)
    {
        JsonNode reply = Send("Runtime.evaluate", new { expression, returnByValue = true });
        Assert.True(reply["exceptionDetails"] is null, reply.ToJsonString());
        return reply["result"]!["value"].Deserialize<T>();
    }

    /// <summary>The text of all elements that match a CSS selector.</summary>
    public string[] Texts(string selector) => Evaluate<string[]>(
        $"[...document.querySelectorAll({JsonSerializer.Serialize(selector)})].map(e => e.textContent)")!;

    public void Emulate(int width, bool dark, string timeZone)
    {
        Send("Emulation.setDeviceMetricsOverride",
            new { width, height = 800, deviceScaleFactor = 1, mobile = width < 600 });
        Send("Emulation.setEmulatedMedia",
            new { features = new[] { new { name = "prefers-color-scheme", value = dark ? "dark" : "light" } } });
        Send("Emulation.setTimezoneOverride", new { timezoneId = timeZone });
    }

    /// <summary>Saves the whole page as PNG, if BFS_TEST_SCREENSHOTS names a directory.</summary>
    public void Screenshot(string name)
    {
        if (Environment.GetEnvironmentVariable("BFS_TEST_SCREENSHOTS") is { } directory)
        {
            File.WriteAllBytes(Path.Combine(directory, name + ".png"), Convert.FromBase64String(
                (string)Send("Page.captureScreenshot", new { captureBeyondViewport = true })["data"]!));
        }
    }

    public void Dispose()
    {
        _socket.Dispose();
        _process.Kill(entireProcessTree: true);
        _process.WaitForExit();
        _process.Dispose();
        Directory.Delete(_profile, recursive: true);
    }

    private string Attach()
    {
        string file = Path.Combine(_profile, "DevToolsActivePort");
        string[] address = [];
        ClusterFixture.WaitFor(() =>
        {
            Assert.False(_process.HasExited, "the browser does not start");
            return File.Exists(file) && (address = File.ReadAllLines(file)).Length == 2;
        });
        using var timeout = new CancellationTokenSource(s_timeout);
        _socket.Options.Proxy = null;
        _socket.ConnectAsync(new Uri($"ws://127.0.0.1:{address[0]}{address[1]}"), timeout.Token).Wait();
        string targetId = (string)Send("Target.createTarget", new { url = "about:blank" })["targetId"]!;
        return (string)Send("Target.attachToTarget", new { targetId, flatten = true })["sessionId"]!;
    }

    /// <summary>Calls a method; the events that precede its reply are examined for errors.</summary>
    private JsonNode Send(string method, object? parameters = null)
    {
        using var timeout = new CancellationTokenSource(s_timeout);
        var call = new JsonObject
        {
            ["id"] = ++_lastId,
            ["method"] = method,
            ["params"] = JsonSerializer.SerializeToNode(parameters ?? new object()),
        };
        if (_session is not null)
        {
            call["sessionId"] = _session;
        }
        _socket.SendAsync(JsonSerializer.SerializeToUtf8Bytes(call), WebSocketMessageType.Text, true, timeout.Token)
            .Wait();
        while (true)
        {
            JsonNode message = Receive(timeout.Token);
            if ((int?)message["id"] == _lastId)
            {
                return message["result"] ?? throw new InvalidOperationException(message.ToJsonString());
            }
            if ((string?)message["method"] is "Runtime.exceptionThrown" or "Runtime.consoleAPICalled"
                or "Log.entryAdded")
            {
                _errors.Add(message.ToJsonString());
            }
        }
    }

    private JsonNode Receive(CancellationToken timeout)
    {
        using var message = new MemoryStream();
        byte[] buffer = new byte[1 << 16];
        WebSocketReceiveResult part;
        do
        {
            part = _socket.ReceiveAsync(buffer, timeout).Result;
            message.Write(buffer, 0, part.Count);
        }
        while (!part.EndOfMessage);
        return JsonNode.Parse(message.ToArray())!;
    }
}
