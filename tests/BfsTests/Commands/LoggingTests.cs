using BfsClient.Commands.Machine;
using BfsCore.Platform.Logging;
using Microsoft.Extensions.Logging;

namespace BfsTests.Commands;

/// <summary>Log levels and log rotation.</summary>
[SupportedOSPlatform("linux")]
public sealed class LoggingTests : IDisposable
{
    private const int MaxBytes = 1000;

    private readonly TempDirectory _temp = new();

    private string Log => _temp.File("a.log");

    public void Dispose() => _temp.Dispose();

    [Theory]
    [InlineData("debug", "debug info warning error info")]
    [InlineData("INFO", "info warning error info")]
    [InlineData("warn", "warning error info")]
    [InlineData("error", "error info")]
    public void Events_below_the_level_are_dropped_unless_they_are_essential(string level, string written)
    {
        using var output = new StringWriter();
        var logger = new TextLogger(output, LogLevels.Parse(level)!.Value);
        logger.LogDebug(new EventId(TextLogger.Essential.Id, "Other"), "text");
        logger.LogInformation("text");
        logger.LogWarning("text");
        logger.LogCritical("text");
        logger.LogInformation(TextLogger.Essential, "text");
        Assert.Equal(written, string.Join(' ', output.ToString().Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => line.Split(' ')[2].TrimEnd(':'))));
    }

    [Fact]
    public void A_log_keeps_its_newest_lines_in_a_bounded_number_of_bounded_files()
    {
        const UnixFileMode ownerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        File.WriteAllText(Log, "");
        File.SetUnixFileMode(Log, ownerOnly);
        using var output = new AppendingWriter(Log);
        var logger = new TextLogger(output, LogLevel.Information, new LogRotation(Log, MaxBytes));
        for (int i = 0; i < 500; i++)
        {
            logger.LogInformation("{Number}", i);
        }
        string[] oldestFirst = [Log + ".4", Log + ".3", Log + ".2", Log + ".1", Log];
        Assert.Equal(oldestFirst, Directory.GetFiles(_temp.File("")).OrderDescending(StringComparer.Ordinal));
        Assert.All(oldestFirst, file => Assert.InRange(new FileInfo(file).Length, 1, MaxBytes + 40));
        Assert.All(oldestFirst, file => Assert.Equal(ownerOnly, File.GetUnixFileMode(file)));
        string[] numbers = [.. oldestFirst.SelectMany(File.ReadLines).Select(line => line.Split(' ')[^1])];
        Assert.Equal(Enumerable.Range(500 - numbers.Length, numbers.Length).Select(i => $"{i}"), numbers);
    }

    [Fact]
    public void A_log_that_cannot_be_copied_stays_bounded_and_says_so()
    {
        File.WriteAllText(Log, new string('x', MaxBytes));
        Directory.CreateDirectory(Log + ".1");
        using var output = new AppendingWriter(Log);
        new TextLogger(output, LogLevel.Error, new LogRotation(Log, MaxBytes)).LogError("next");
        string[] lines = File.ReadAllLines(Log);
        Assert.Equal(2, lines.Length);
        Assert.Contains("warning: earlier lines of this log were dropped", lines[0], StringComparison.Ordinal);
        Assert.EndsWith("error: next", lines[1], StringComparison.Ordinal);
    }

    [Fact]
    public void A_link_to_another_file_is_not_rotated()
    {
        File.WriteAllText(_temp.File("other"), new string('x', MaxBytes));
        File.CreateSymbolicLink(Log, _temp.File("other"));
        Assert.Null(new LogRotation(Log, maxBytes: 1).RotateIfFull());
        Assert.Equal(MaxBytes, File.ReadAllText(Log).Length);
        Assert.False(File.Exists(Log + ".1"));
    }

    [Fact]
    public void The_tail_of_a_log_survives_a_rotation()
    {
        File.WriteAllText(Log, new string('x', MaxBytes));
        var tail = new LogTail(Log);
        new LogRotation(Log, MaxBytes).RotateIfFull();
        File.AppendAllText(Log, "why it failed\n");
        Assert.Equal("  why it failed", tail.LastLines(5));
    }

    /// <summary>Writes at the file's current end, as a descriptor with O_APPEND does.</summary>
    private sealed class AppendingWriter(string path) : StringWriter
    {
        public override void WriteLine(string? value) => File.AppendAllText(path, value + "\n");
    }
}
