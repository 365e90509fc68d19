using BfsClient.Commands.Terminal;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Platform.Logging;
using Microsoft.Extensions.Logging;

namespace BfsClient.Commands.Relays;

/// <summary>What a relay is started with.</summary>
/// <param name="Client">Null: the first client that no other relay of this machine uses.</param>
/// <param name="OptionText">The text from which <paramref name="Mount"/> was parsed.</param>
internal sealed record RelayPlan(ClusterDirectory Directory, ClientId? Client, string MountPoint, MountOptions Mount,
    string OptionText)
{
    /// <summary>The log that all relays of the cluster share.</summary>
    public string LogPath => Path.Combine(Directory.Clients, "relay.log");

    /// <exception cref="CommandException">An option is unknown or malformed.</exception>
    public static MountOptions ParseOptions(string text) =>
        MountOptions.TryParse(text, out MountOptions options, out string error) ? options : throw UsageError.Of(error);

    /// <summary>A logger that writes to standard error.</summary>
    /// <param name="file"><see cref="LogPath"/>, if standard error is redirected to it.</param>
    public ILogger CreateLogger(string? file) => new TextLogger(Console.Error,
        Mount.LogLevel ?? LogLevels.FromEnvironment() ?? LogLevels.Default, file is null ? null : new LogRotation(file))
    {
        Prefix = file is null ? "" : $"process {Environment.ProcessId}: ",
    };
}
