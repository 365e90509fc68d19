using System.Diagnostics;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;

namespace BfsClient.Commands.Machine;

/// <summary>Talks to systemd, and escapes text for its unit files.</summary>
[SupportedOSPlatform("linux")]
internal static class Systemd
{
    public const string UnitDirectory = "/etc/systemd/system";

    /// <summary>Exists if systemd is the service manager (sd_booted(3)).</summary>
    private const string BootedMarker = "/run/systemd/system";

    private const string SocketVariable = "NOTIFY_SOCKET";
    private const int MaxNameLength = 255;

    public static bool Runs => Directory.Exists(BootedMarker);

    /// <summary>Reports readiness if this process is a service of Type=notify.</summary>
    public static void NotifyReady()
    {
        if (Environment.GetEnvironmentVariable(SocketVariable) is not { Length: > 0 } path)
        {
            return;
        }
        // Child processes must not notify on the service's behalf.
        Environment.SetEnvironmentVariable(SocketVariable, null);
        using var socket = new Socket(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
        socket.SendTo("READY=1"u8, new UnixDomainSocketEndPoint(path[0] == '@' ? '\0' + path[1..] : path));
    }

    /// <summary>Runs systemctl, with its output on the terminal.</summary>
    public static int Control(params IEnumerable<string> arguments) =>
        Process.Run(new ProcessStartInfo("systemctl", arguments)).ExitCode;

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
            string escaped = b == '/' ? "-" : $"\\x{b:x2}";
            name.Append(isPlain ? ((char)b).ToString() : escaped);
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
        Quote("/" + string.Join('/', path.Split('/').Skip(1).TakeWhile(name => !name.Any(NeedsEscape))));

    /// <summary>Free text as one line: a trailing backslash would join the next.</summary>
    public static string Line(string text) =>
        text.EndsWith('\\') ? EscapeControls(text[..^1]) + @"\x5c" : EscapeControls(text);

    /// <summary>For settings in which "%" begins a specifier.</summary>
    public static string WithoutSpecifiers(string text) => text.Replace("%", "%%", StringComparison.Ordinal);

    /// <summary>One word of a list of words, as systemd.syntax(7) quotes it.</summary>
    private static string Quote(string word)
    {
        string escaped = EscapeControls(WithoutSpecifiers(word).Replace("\\", "\\\\", StringComparison.Ordinal)
            .Replace("\"", "\\\"", StringComparison.Ordinal));
        bool isPlain = word.Length > 0 && escaped.All(c => c is not (' ' or '\'' or '\\' or ';'));
        return isPlain ? escaped : $"\"{escaped}\"";
    }

    private static string EscapeControls(string text) => string.Concat(text.Select(c =>
        NeedsEscape(c) ? string.Concat(Encoding.UTF8.GetBytes([c]).Select(b => $"\\x{b:x2}")) : c.ToString()));

    /// <summary>Control characters, and Unicode's noncharacters, which systemd takes for invalid UTF-8.</summary>
    private static bool NeedsEscape(char c) => char.IsControl(c) || (int)c is (>= 0xFDD0 and <= 0xFDEF) or >= 0xFFFE;
}
