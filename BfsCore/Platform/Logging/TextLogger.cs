using System.Globalization;
using Microsoft.Extensions.Logging;

namespace BfsCore.Platform.Logging;

/// <summary>
/// Writes one line per event: time, level, text. Never fails: a full disk under the log must not stop a replica.
/// </summary>
/// <param name="minimum">Events below this level are dropped, unless they are <see cref="Essential"/>.</param>
/// <param name="rotation">For the file that <paramref name="output"/> appends to, if any.</param>
internal sealed class TextLogger(TextWriter output, LogLevel minimum, LogRotation? rotation = null) : ILogger
{
    /// <summary>A replica's last line; "bfs replica stop" looks for it when no recovery monitor can tell.</summary>
    public const string StoppedCleanly = "stopped; state and log are saved";

    /// <summary>Marks an event that is written at every log level.</summary>
    public static readonly EventId Essential = new(1, nameof(Essential));

    /// <summary>Precedes each text, for a log that several processes of one kind share.</summary>
    public string Prefix { get; init; } = "";

    /// <summary>A logger with the level that <see cref="LogLevels.Variable"/> sets.</summary>
    /// <param name="file">The log file to which standard error is redirected, if any.</param>
    public static TextLogger ToStandardError(string? file = null)
    {
        var logger = new TextLogger(Console.Error, LogLevels.FromEnvironment() ?? LogLevels.Default,
            file is null ? null : new LogRotation(file));
        if (LogLevels.EnvironmentProblem() is { } problem)
        {
            logger.LogWarning("{Problem}", problem);
        }
        return logger;
    }

    public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => logLevel >= minimum && logLevel != LogLevel.None;

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        // By name: EventId compares numbers only, which other events may share.
        if (!IsEnabled(logLevel) && eventId.Name != Essential.Name)
        {
            return;
        }
        string text = formatter(state, exception);
        try
        {
            lock (output)
            {
                if (rotation?.RotateIfFull() is { } problem)
                {
                    Write(LogLevel.Warning, problem);
                }
                Write(logLevel, text);
            }
        }
        catch (IOException)
        {
            // There is nowhere to report it.
        }
    }

    private void Write(LogLevel level, string text)
    {
        string time = DateTime.UtcNow.ToString("yyyy-MM-dd HH:mm:ss.fff", CultureInfo.InvariantCulture);
        output.WriteLine($"{time}Z {LogLevels.NameOf(level)}: {Prefix}{text}");
        output.Flush();
    }
}
