using Microsoft.Extensions.Logging;

namespace BfsCore.Platform.Logging;

/// <summary>Log levels as operators write them.</summary>
internal static class LogLevels
{
    /// <summary>The environment variable that sets the level; child processes inherit it.</summary>
    public const string Variable = "BFS_LOG_LEVEL";

    public const string Names = "debug, info, warning or error";

    public const LogLevel Default = LogLevel.Information;

    /// <returns>Null if the text names no level.</returns>
    public static LogLevel? Parse(string? text) => text?.ToUpperInvariant() switch
    {
        "DEBUG" => LogLevel.Debug,
        "INFO" or "INFORMATION" => LogLevel.Information,
        "WARNING" or "WARN" => LogLevel.Warning,
        "ERROR" => LogLevel.Error,
        _ => null,
    };

    public static string NameOf(LogLevel level) => level switch
    {
        <= LogLevel.Debug => "debug",
        LogLevel.Information => "info",
        LogLevel.Warning => "warning",
        _ => "error",
    };

    /// <returns>Null if the variable is unset or names no level.</returns>
    public static LogLevel? FromEnvironment() => Parse(Environment.GetEnvironmentVariable(Variable));

    /// <returns>A message if the variable is set and names no level; otherwise null.</returns>
    public static string? EnvironmentProblem() =>
        Environment.GetEnvironmentVariable(Variable) is { Length: > 0 } text && Parse(text) is null
            ? $"{Variable} names no log level; use {Names}" : null;
}
