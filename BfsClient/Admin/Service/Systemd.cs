using System.Diagnostics;
using System.Net.Sockets;
using System.Runtime.Versioning;
using System.Security.Cryptography;
using System.Text;

namespace BfsClient.Admin.Service;

/// <summary>What there is to say to systemd, and how it writes things.</summary>
[SupportedOSPlatform("linux")]
internal static class Systemd
{
    public const string UnitDirectory = "/etc/systemd/system";

    /// <summary>There while it is the system's service manager (sd_booted(3)).</summary>
    private const string RunningMark = "/run/systemd/system";

    private const string SocketVariable = "NOTIFY_SOCKET";
    private const int MaxNameLength = 255;

    public static bool Runs => Directory.Exists(RunningMark);

    /// <summary>This process does its work now: a service of Type=notify has started. Else nothing happens.</summary>
    public static void NotifyReady()
    {
        if (Environment.GetEnvironmentVariable(SocketVariable) is not { Length: > 0 } path)
        {
            return;
        }
        // What this process starts is not the service.
        Environment.SetEnvironmentVariable(SocketVariable, null);
        using var socket = new Socket(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
        socket.SendTo("READY=1"u8, new UnixDomainSocketEndPoint(path[0] == '@' ? '\0' + path[1..] : path));
    }

    /// <summary>Runs systemctl; what it says goes to the terminal.</summary>
    public static int Control(params IEnumerable<string> arguments)
    {
        using Process process = Process.Start(new ProcessStartInfo("systemctl", arguments))!;
        process.WaitForExit();
        return process.ExitCode;
    }

    /// <summary>A property of a unit, as "active"; empty when there is no such unit.</summary>
    public static string PropertyOf(string unit, string property)
    {
        var start = new ProcessStartInfo("systemctl", ["show", "--value", "--property", property, "--", unit])
        {
            RedirectStandardOutput = true,
        };
        using Process process = Process.Start(start)!;
        return process.StandardOutput.ReadToEnd().Trim();
    }

    /// <summary>A path as a part of a unit's name, as systemd-escape --path writes it.</summary>
    public static string Escape(string path)
    {
        var name = new StringBuilder();
        foreach (byte b in Encoding.UTF8.GetBytes(path.Trim('/')))
        {
            bool isPlain = char.IsAsciiLetterOrDigit((char)b) || b is (byte)':' or (byte)'_'
                || (b == '.' && name.Length > 0);
            name.Append(b == '/' ? "-" : isPlain ? ((char)b).ToString() : $"\\x{b:x2}");
        }
        return name.Length == 0 ? "-" : name.ToString();
    }

    /// <summary>
    /// A unit's name with an escaped path in it. A path that is too long for that is cut, and followed by its hash.
    /// </summary>
    public static string UnitName(string prefix, string path)
    {
        const string suffix = ".service";
        string name = prefix + Escape(path);
        if (name.Length + suffix.Length > MaxNameLength)
        {
            string hash = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(path)), 0, 8);
            name = name[..(MaxNameLength - suffix.Length - hash.Length - 1)] + "-" + hash;
        }
        return name + suffix;
    }

    /// <summary>A command line for ExecStart=. Variables are expanded in the arguments, not in the program.</summary>
    public static string CommandLine(IEnumerable<string> command) => string.Join(' ', command.Select((word, i) =>
        i == 0 ? Quote(word) : Quote(word).Replace("$", "$$", StringComparison.Ordinal)));

    /// <summary>
    /// A path for RequiresMountsFor=, which knows no escapes for control characters: one with those is cut off above
    /// the first.
    /// </summary>
    public static string MountDependency(string path) =>
        Quote("/" + string.Join('/', path.Split('/').Skip(1).TakeWhile(name => !name.Any(IsUnfit))));

    /// <summary>Text for people that stays one line: a backslash at its end would join the next.</summary>
    public static string Line(string text) =>
        text.EndsWith('\\') ? EscapeUnfit(text[..^1]) + @"\x5c" : EscapeUnfit(text);

    /// <summary>For settings in which "%" begins a specifier.</summary>
    public static string WithoutSpecifiers(string text) => text.Replace("%", "%%", StringComparison.Ordinal);

    /// <summary>One word of a list of words, as systemd.syntax(7) quotes it.</summary>
    private static string Quote(string word)
    {
        string escaped = EscapeUnfit(WithoutSpecifiers(word).Replace("\\", "\\\\", StringComparison.Ordinal)
            .Replace("\"", "\\\"", StringComparison.Ordinal));
        bool isPlain = word.Length > 0 && escaped.All(c => c is not (' ' or '\'' or '\\' or ';'));
        return isPlain ? escaped : $"\"{escaped}\"";
    }

    private static string EscapeUnfit(string text) => string.Concat(text.Select(c =>
        IsUnfit(c) ? string.Concat(Encoding.UTF8.GetBytes([c]).Select(b => $"\\x{b:x2}")) : c.ToString()));

    /// <summary>Control characters, and Unicode's noncharacters, which systemd takes for invalid UTF-8.</summary>
    private static bool IsUnfit(char c) => char.IsControl(c) || (int)c is (>= 0xFDD0 and <= 0xFDEF) or >= 0xFFFE;
}
