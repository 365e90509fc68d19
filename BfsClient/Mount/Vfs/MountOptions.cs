using System.Globalization;
using System.Text;
using BfsCore.Model.Configuration;
using BfsCore.Platform.Logging;
using BfsDrive.Protocol;
using Microsoft.Extensions.Logging;

namespace BfsClient.Mount.Vfs;

/// <summary>The options of a mount, as "-o" and fstab give them; docs/guide/using.md describes them.</summary>
internal sealed record MountOptions
{
    /// <summary>Users other than the mounting one may access the drive.</summary>
    public bool AllowOther { get; init; }

    public bool ReadOnly { get => field || Snapshot is not null; init; }

    /// <summary>Set-user-ID programs and device files work (only when root mounts).</summary>
    public bool AllowSetId { get; init; }

    public bool AllowDevices { get; init; }

    public bool NoExecute { get; init; }

    /// <summary>No caching: every single operation is linearizable.</summary>
    public bool Strict { get; init; }

    /// <summary>Programs can read and set extended attributes and ACLs.</summary>
    public bool ExtendedAttributes { get; init; } = true;

    /// <summary>A mutation returns when the replicas have executed it.</summary>
    public bool Synchronous { get; init; }

    /// <summary>Uses FUSE over io_uring if the kernel supports it.</summary>
    public bool OverIoUring { get; init; } = true;

    /// <summary>The timeout after which a call fails with EIO, milliseconds; 0: none.</summary>
    public long SoftTimeoutMillis { get; init; }

    /// <summary>The TTL of the kernel's attribute cache, milliseconds.</summary>
    public long AttributeMillis { get; init; } = 1000;

    /// <summary>The TTL of the kernel's dentry cache, milliseconds.</summary>
    public long EntryMillis { get; init; } = 1000;

    /// <summary>The kernel's readahead, KiB.</summary>
    public int ReadaheadKib { get; init; } = 1024;

    /// <summary>What the mount table shows as the source.</summary>
    public string Source { get; init; } = "bfs";

    /// <summary>The uid to which all users of a Windows machine are mapped; null: the drive's owner.</summary>
    public uint? Uid { get; init; }

    /// <summary>The group that goes with <see cref="Uid"/>.</summary>
    public uint? Gid { get; init; }

    /// <summary>The name of the snapshot that is mounted instead of the live drive.</summary>
    internal string? Snapshot { get; init; }

    /// <summary>The directory that is mounted, relative to the client's root; empty for that root.</summary>
    internal string Subdirectory { get; init; } = "";

    /// <summary>Overrides the log level of the command line and the environment.</summary>
    internal LogLevel? LogLevel { get; init; }

    /// <summary>
    /// Ignored options of fstab: those for other programs, those that state a default, and inlinecrypt, which is for
    /// the kernel's encryption and not for the drive's.
    /// </summary>
    private static readonly HashSet<string> s_ignored =
    [
        "defaults", "auto", "noauto", "user", "nouser", "users", "owner",
        "group", "_netdev", "nofail", "noatime", "relatime", "nodiratime", "nostrictatime", "lazytime", "nolazytime",
        "silent", "loud", "default_permissions", "hard", "nonempty", "inlinecrypt",
    ];

    /// <summary>Reads "a,b=c". Later options override earlier ones.</summary>
    /// <param name="error">An error message; empty on success.</param>
    public static bool TryParse(string text, out MountOptions options, out string error) =>
        TryParse(text, new MountOptions(), out options, out error);

    /// <param name="basis">The defaults.</param>
    public static bool TryParse(string text, MountOptions basis, out MountOptions options, out string error)
    {
        options = basis;
        bool soft = basis.SoftTimeoutMillis > 0;
        long timeoutMillis = soft ? basis.SoftTimeoutMillis : 60_000;
        foreach (string word in text.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))
        {
            int equals = word.IndexOf('=', StringComparison.Ordinal);
            string name = equals < 0 ? word : word[..equals];
            string? value = equals < 0 ? null : word[(equals + 1)..];
            error = name switch
            {
                "timeo" => SetDeciseconds(value, out timeoutMillis),
                "soft" => SetFlag(value, out soft),
                _ => Set(ref options, name, value),
            };
            if (error.Length > 0)
            {
                error = $"mount option '{word}': {error}";
                return false;
            }
            soft = soft && name != "hard";
        }
        options = options with { SoftTimeoutMillis = soft ? timeoutMillis : 0 };
        if (options.Strict)
        {
            options = options with { AttributeMillis = 0, EntryMillis = 0 };
        }
        error = "";
        return true;
    }

    /// <returns>Null unless the name is that of a flag.</returns>
    private static MountOptions? WithFlag(MountOptions options, string name) => name switch
    {
        "allow_other" => options with { AllowOther = true },
        "ro" or "rw" => options with { ReadOnly = name == "ro" },
        "suid" or "nosuid" => options with { AllowSetId = name == "suid" },
        "dev" or "nodev" => options with { AllowDevices = name == "dev" },
        "exec" or "noexec" => options with { NoExecute = name == "noexec" },
        "strict" => options with { Strict = true },
        "xattr" or "noxattr" => options with { ExtendedAttributes = name == "xattr" },
        "uring" or "nouring" => options with { OverIoUring = name == "uring" },
        "sync" or "async" => options with { Synchronous = name == "sync" },
        _ => null,
    };

    private static string Set(ref MountOptions options, string name, string? value)
    {
        if (WithFlag(options, name) is { } flagged)
        {
            options = flagged;
            return value is null ? "" : "takes no value";
        }
        string error;
        switch (name)
        {
            case "strictatime":
                return "reading changes no access times here";
            case "dax":
                return "there is no storage on this machine that programs could map directly";
            case "attr_timeout":
                error = SetSeconds(value, out long attributeMillis);
                options = options with { AttributeMillis = attributeMillis };
                return error;
            case "entry_timeout":
                error = SetSeconds(value, out long entryMillis);
                options = options with { EntryMillis = entryMillis };
                return error;
            case "readahead":
                error = SetInteger(value, 0, 16 * 1024, "KiB", out int kib);
                options = options with { ReadaheadKib = kib };
                return error;
            case "fsname":
                options = options with { Source = value ?? "" };
                return value is { Length: > 0 } ? "" : "a name is missing";
            case "snapshot":
                options = options with { Snapshot = value };
                return SnapshotWire.IsValidName(Encoding.UTF8.GetBytes(value ?? "")) ? ""
                    : "expected a snapshot's name, as bfs snapshot list shows it";
            case "subdir":
                options = options with { Subdirectory = Subdirectories.Normalize(value ?? "") };
                return value is { Length: > 0 } && !options.Subdirectory.Split('/').Contains("..") ? ""
                    : "expected a path from the drive's root, without \"..\"";
            case "loglevel":
                options = options with { LogLevel = LogLevels.Parse(value) };
                return options.LogLevel is null ? "expected " + LogLevels.Names : "";
            case "uid" or "gid":
                if (!OperatingSystem.IsWindows())
                {
                    return "only on Windows: here everybody is who they are";
                }
                error = SetInteger(value, 0, int.MaxValue, "a number of a user or group", out int id);
                options = name == "uid" ? options with { Uid = (uint)id } : options with { Gid = (uint)id };
                return error;
            default:
                bool known = s_ignored.Contains(name) || name.StartsWith("x-", StringComparison.Ordinal);
                return known ? "" : "unknown";
        }
    }

    private static string SetFlag(string? value, out bool flag)
    {
        flag = true;
        return value is null ? "" : "takes no value";
    }

    private static string SetSeconds(string? value, out long millis)
    {
        decimal? seconds = decimal.TryParse(value, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture,
            out decimal number) ? number : Duration.SecondsIn(value ?? "");
        bool ok = seconds <= 86_400;
        millis = ok ? (long)(seconds!.Value * 1000) : 0;
        return ok ? "" : "expected seconds from 0 to 86400, or a duration such as 500ms";
    }

    private static string SetDeciseconds(string? value, out long millis)
    {
        decimal? seconds = int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out int deciseconds)
            ? deciseconds / 10m : Duration.SecondsIn(value ?? "");
        bool ok = seconds is >= 0.1m and <= 86_400;
        millis = ok ? (long)(seconds!.Value * 1000) : 0;
        return ok ? "" : "expected tenths of a second from 1 to 864000, or a duration such as 30s";
    }

    private static string SetInteger(string? value, int least, int most, string unit, out int number)
    {
        bool ok = int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out number) &&
            number >= least && number <= most;
        return ok ? "" : $"expected {unit} from {least} to {most}";
    }
}
